// SPDX-License-Identifier: Apache-2.0
#include "common/metadata/sessions.h"

#include <gtest/gtest.h>

#include "common/metadata/testing/simulated_ensemble.h"
#include "common/sim/world.h"

namespace millrace::metadata {
namespace {

class SessionsTest : public testing::Test {
protected:
    KeptSessions::Open open() {
        return [this](std::shared_ptr<Opening>) -> Task<Result<std::shared_ptr<EnsembleStore>>> {
            ++opened_;
            if (refusals_ > 0) {
                --refusals_;
                co_return Error{ErrorCode::kUnavailable, "not now"};
            }
            MR_CO_TRY(std::shared_ptr<EnsembleStore> store, co_await ensemble_.open(node_.runtime()));
            co_return store;
        };
    }

    sim::World world_{1};
    sim::Node& node_ = world_.add_node("a");
    SimulatedEnsemble ensemble_{world_.executor(), world_.clock(), world_.fork_seed()};
    int opened_ = 0;
    int refusals_ = 0;
};

TEST_F(SessionsTest, OpenTheNextOneAfterAnExpiry) {
    KeptSessions sessions{node_.runtime(), "the ensemble", open()};
    world_.run([&]() -> Task<void> {
        EXPECT_TRUE((co_await sessions.start()).ok());
        const std::shared_ptr<MetadataStore> first = sessions.current();
        EXPECT_TRUE((co_await first->create("/mine", "", Lifetime::kEphemeral)).ok());
        refusals_ = 3;
        ensemble_.expire(first->session());
        const std::shared_ptr<MetadataStore> second = co_await sessions.after(first, Deadline::never());
        EXPECT_TRUE(second != nullptr && second != first);
        if (second == nullptr) co_return;
        EXPECT_EQ(opened_, 5) << "it tries until it has a session";
        EXPECT_EQ(sessions.current(), second);
        // The old session stays safe to call, and returns kClosed.
        EXPECT_EQ((co_await first->get("/")).error().code(), ErrorCode::kClosed);
        EXPECT_TRUE((co_await second->create("/mine", "", Lifetime::kEphemeral)).ok());
        EXPECT_EQ(co_await sessions.after(second, Deadline::after(world_.clock(), std::chrono::seconds{1})), nullptr);
        co_await sessions.close();
        EXPECT_EQ(ensemble_.peek("/mine"), nullptr) << "the session was not ended in order";
    });
}

TEST_F(SessionsTest, SayForHowLongTheEnsembleIsAway) {
    KeptSessions sessions{node_.runtime(), "the ensemble", open()};
    world_.run([&]() -> Task<void> {
        EXPECT_TRUE((co_await sessions.start()).ok());
        EXPECT_EQ(sessions.trouble(), "");
        const std::shared_ptr<MetadataStore> session = sessions.current();
        ensemble_.disconnect(session->session(), std::chrono::seconds{4});
        co_await session->state_changed(SessionState::kConnected, Deadline::never());
        co_await sleep_until(world_.clock(), world_.now() + std::chrono::seconds{3});
        EXPECT_EQ(sessions.trouble(), "the ensemble has not answered for 3 s");
        co_await session->state_changed(SessionState::kSuspended, Deadline::never());
        EXPECT_EQ(sessions.trouble(), "");
        co_await sessions.close();
    });
}

TEST_F(SessionsTest, ClosingEndsWaitingCalls) {
    KeptSessions sessions{node_.runtime(), "the ensemble", open()};
    world_.run([&]() -> Task<void> {
        EXPECT_TRUE((co_await sessions.start()).ok());
        OneShot<std::shared_ptr<MetadataStore>> next;
        spawn(world_.executor(),
              [&]() -> Task<void> { next.set(co_await sessions.after(sessions.current(), Deadline::never())); });
        co_await yield();
        co_await sessions.close();
        EXPECT_EQ(co_await next.wait(), nullptr);
        EXPECT_EQ(co_await sessions.after(sessions.current(), Deadline::never()), nullptr);
    });
}

}  // namespace
}  // namespace millrace::metadata
