// SPDX-License-Identifier: Apache-2.0
#include "common/transport/requests.h"

#include <gtest/gtest.h>

#include "common/transport/testing/run.h"

namespace millrace::transport {
namespace {

TEST(Requests, EachCallGetsItsOwnReplyOrTheFailure) {
    testing::run([](Runtime) -> Task<void> {
        Requests<> requests;
        Reply unanswered, forgotten, answered;
        requests.expect(1, unanswered);
        requests.expect(2, forgotten);
        requests.expect(3, answered);
        requests.forget(2);
        for (const wire::RequestId id : {3, 2, 4}) {
            wire::SegmentCreated reply;
            reply.request_id = id;
            requests.answer(id, reply);
        }
        requests.fail_all(Error{ErrorCode::kUnavailable, "broken", Fate::kUnknown});

        const Result<wire::Message> reply = co_await answered.wait();
        EXPECT_TRUE(reply && request_id_of(*reply) == 3);
        const Result<wire::Message> failure = co_await unanswered.wait();
        EXPECT_TRUE(!failure && failure.error().fate() == Fate::kUnknown);
        EXPECT_FALSE(forgotten.is_set());
        EXPECT_TRUE(requests.waiting().empty());
    });
}

}  // namespace
}  // namespace millrace::transport
