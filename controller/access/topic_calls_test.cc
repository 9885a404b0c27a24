// SPDX-License-Identifier: Apache-2.0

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

class Prefixes : public GuardFixture {
protected:
    Prefixes() {
        scope_.set_scope("s");
        call("admin", "createScope", scope_).value();
        const std::string shared = "prn::/scope:s,READ;prn::/scope:s/reader-group:*,READ;";
        set_user("bar", shared + "prn::/scope:s/stream:pay_*,READ_UPDATE");
        set_user("dot", shared + "prn::/scope:s/stream:pay.*,READ_UPDATE");
    }

    static bool is_denied(const Result<pb::ServerRequest>& reply) {
        return !reply && reply.error().is(ErrorCode::kPermissionDenied);
    }
    Result<pb::ServerRequest> create(const char* user, const char* topic) {
        return call(user, proto::kCreateTopicMethod, topic_request(topic, {}, 1));
    }

    pb::ScopeInfo scope_;
};

TEST_F(Prefixes, ReachNoTopicOfTheOtherSpellingInAnyCall) {
    create("bar", "pay_a").value();
    create("dot", "pay.b").value();
    const auto try_call = [this](const proto::ControllerMethod& row) {
        if (row.resource != proto::Resource::kStream || row.rule == proto::Rule::kBySubject) return;
        for (const auto& [user, stream] :
             {std::pair{"dot", "pay.a"}, {"dot", "_MARKpay.a"}, {"bar", "pay.b"}, {"bar", "_MARKpay.b"}}) {
            const Namer namer = [name = stream](const std::string& usual) { return usual == "x" ? name : usual; };
            // These requests cannot name an internal stream.
            if ((row.request == "TopicRequest" || row.request == "HeatmapRequest") && stream[0] == '_') continue;
            const Result<std::string> reply = send(row, request_for(row, namer), basic(user));
            EXPECT_TRUE(!reply && reply.error().is(ErrorCode::kPermissionDenied)) << row.name << " " << stream;
        }
    };
    for (const auto& row : proto::kControllerMethods) try_call(row);
    for (const auto& row : proto::kOwnMethods) try_call(row);

    pb::StreamsInScopeRequest list;
    *list.mutable_scope() = scope_;
    for (const auto& [user, stream, topic] : {std::tuple{"bar", "pay.a", "pay_a"}, {"dot", "pay.b", "pay.b"}}) {
        const auto page = call<pb::StreamsInScopeResponse>(user, "listStreamsInScope", list).value();
        std::set<std::string> listed;
        for (const pb::StreamInfo& one : page.streams())
            if (!one.stream().starts_with("_RG")) listed.insert(one.stream());
        EXPECT_EQ(listed, std::set<std::string>{stream});
        const auto topics = call<records::Topics>(user, proto::kListTopicsMethod, scope_).value();
        ASSERT_EQ(topics.topics_size(), 1);
        EXPECT_EQ(topics.topics(0).name(), topic);
        EXPECT_TRUE(call(user, "getDelegationToken", service::to_info({"s", stream})).ok());

        pb::ReaderGroupConfiguration group;
        group.set_scope("s");
        group.set_readergroupname(user);
        group.set_maxoutstandingcheckpointrequest(1);
        *group.add_startingstreamcuts()->mutable_streaminfo() = service::to_info({"s", stream});
        const char* const other = std::string_view{user} == "bar" ? "dot" : "bar";
        EXPECT_TRUE(is_denied(call(other, "createReaderGroup", group)));
        EXPECT_TRUE(call(user, "createReaderGroup", group).ok());
        EXPECT_TRUE(is_denied(call(other, "getDelegationToken", service::to_info({"s", "_RG" + std::string{user}}))));
    }
}

TEST_F(Prefixes, TakeNoNameOfTheOtherSpelling) {
    EXPECT_TRUE(is_denied(create("bar", "pay.a")));
    EXPECT_TRUE(is_denied(create("dot", "pay_a")));
    pb::StreamConfig stream;
    *stream.mutable_streaminfo() = service::to_info({"s", "pay.a"});
    stream.mutable_scalingpolicy()->set_minnumsegments(1);
    EXPECT_TRUE(is_denied(call("bar", "createStream", stream)));
    // A token for the missing stream would open it once it exists.
    EXPECT_TRUE(call("bar", "getDelegationToken", stream.streaminfo()).error().is(ErrorCode::kNotFound));
    EXPECT_FALSE(call<pb::ExistsResponse>("bar", "checkStreamExists", stream.streaminfo())->exists());
    call("dot", "createStream", stream).value();
    EXPECT_TRUE(is_denied(call("dot", proto::kPartitionTopicMethod, topic_request("pay_a", {}, 1))));

    records::SchemaRequest schema;
    schema.set_scope("s");
    schema.set_subject("pay.a-value");
    EXPECT_TRUE(is_denied(call("bar", "/millrace.Cluster/changeSchemas", schema)));
    schema.set_subject("pay_a-value");
    EXPECT_TRUE(is_denied(call("dot", "/millrace.Cluster/changeSchemas", schema)));
    EXPECT_FALSE(is_denied(call("bar", "/millrace.Cluster/changeSchemas", schema)));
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
