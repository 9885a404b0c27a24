// SPDX-License-Identifier: Apache-2.0
#include "proto/controller/topic_calls.h"

#include "controller/access/testing/guard_fixture.h"
#include "controller/testing/topics.h"

namespace millrace::controller::access {
namespace {

using GuardedTopics = GuardFixture;

TEST_F(GuardedTopics, FollowTheRulesOfTheirStreams) {
    run_handlers_ = false;
    set_user("ann", "prn::/scope:s/stream:a.b,READ");
    EXPECT_TRUE(call("ann", proto::kDescribeTopicMethod, topic_request("a_b")).ok());
    EXPECT_TRUE(
        call("ann", proto::kDescribeTopicMethod, topic_request("a-b")).error().is(ErrorCode::kPermissionDenied));
    EXPECT_TRUE(call("ann", proto::kDeleteTopicMethod, topic_request("a_b")).error().is(ErrorCode::kPermissionDenied));
    // The stream of this topic is ".MARKa.b", which serves no other stream.
    EXPECT_TRUE(
        call("ann", proto::kDescribeTopicMethod, topic_request("_MARKa.b")).error().is(ErrorCode::kPermissionDenied));
    EXPECT_TRUE(call("admin", proto::kCreateTopicMethod, topic_request("a*")).error().is(ErrorCode::kInvalidArgument));
}

TEST_F(GuardedTopics, OwnTheSubjectsOfTheirExactNames) {
    run_handlers_ = false;
    set_user("ann", "prn::/scope:s/stream:a.b,READ_UPDATE");
    set_user("owner", "prn::/scope:s,READ_UPDATE");
    const auto may_change = [this](const char* user, const char* subject) {
        records::SchemaRequest request;
        request.set_scope("s");
        request.set_subject(subject);
        return call(user, "/millrace.Cluster/changeSchemas", request).ok();
    };
    EXPECT_TRUE(may_change("ann", "a_b-value") && may_change("ann", "a_b-key") && may_change("owner", "a_b-value"));
    EXPECT_FALSE(may_change("ann", "a_c-value") || may_change("ann", "a_b") || may_change("owner", "a.b-value"));
}

}  // namespace
}  // namespace millrace::controller::access
