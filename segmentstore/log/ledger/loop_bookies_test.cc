// SPDX-License-Identifier: Apache-2.0
//
// Which way a loop's entries take to a bookie. ledgers_sim_test.cc runs whole logs on such a loop.
#include "segmentstore/log/ledger/loop_bookies.h"

#include <gtest/gtest.h>

#include "common/runtime/crossing.h"
#include "segmentstore/log/ledger/testing/fake_bookies.h"
#include "tests/sim/scoped_mutant.h"
#include "tests/sim/sim_loops.h"

namespace millrace::ledger {
namespace {

using namespace std::chrono_literals;

// Trunks and lanes have separate networks, so that a test can block either.
class LoopBookiesTest : public ::testing::Test, public Bookies {
protected:
    LoopBookiesTest() {
        loops_.loops().shares_main_thread = [this] { return is_light_; };
        watch_.start();
        link_ = on_loop([&] { return loop_.watch().connect("b"); }).value();
    }
    ~LoopBookiesTest() override {
        world_.run([&] { return close(); });
    }

    std::vector<BookieId> writable() const override { return trunks_.writable(); }
    Task<Result<ConnectionPtr>> connect(BookieId bookie, Deadline deadline) override {
        MR_CO_TRY(trunk_, co_await trunks_.connect(bookie, deadline));
        co_return trunk_;
    }
    Task<Result<ConnectionPtr>> open_lane(BookieId bookie, LaneSite) override {
        ++dials_;
        co_await sleep_for(main_.clock, 100ms);
        MR_CO_TRY(lane_, co_await lanes_.connect(bookie, Deadline::after(main_.clock, 100ms)));
        co_return lane_;
    }
    Task<void> close() final {
        co_await watch_.close();
        co_await loop_.close();
        co_await trunks_.close();
        co_await lanes_.close();
    }

    template <class F>
    typename std::invoke_result_t<F>::value_type on_loop(F work) {
        return world_.run([&] { return on(loop_.runtime().executor, work); });
    }
    bool add() {
        const Entry entry{LedgerId{1}, EntryId{next_++}, kNoEntry, 0, {Bytes::copy_of("entry")}};
        return on_loop([&] { return link_->add(entry.ledger, entry.id, encode_entry(entry)); }).ok();
    }
    void write_for_a_second() {
        for (int i = 0; i < 10; ++i) ASSERT_TRUE(add());
        world_.run_for(1s);
    }
    bool adds_after_an_unnoticed_restart() {
        while (dials_ == 0) EXPECT_TRUE(add());
        trunks_.set_latency(1h);
        bookie_->restart();
        trunks_.set_latency(0s);
        world_.run_for(1s);
        return add();
    }

    sim::World world_{1};
    const Runtime main_ = world_.add_node("owner").runtime();
    sim::SimLoops loops_{world_, main_, 1, 1};
    const std::shared_ptr<testing::FakeBookie> bookie_ = std::make_shared<testing::FakeBookie>("b", world_.clock(), 1);
    testing::FakeBookies trunks_{main_, {bookie_}};
    testing::FakeBookies lanes_{main_, {bookie_}};
    BookieWatch watch_{main_, *this, 5s};
    LoopBookies loop_{loops_.loops().runtimes.front(), loops_.loops(), main_.executor, *this, watch_, 5s};
    ConnectionPtr link_, trunk_, lane_;
    bool is_light_ = false;
    int dials_ = 0;
    std::int64_t next_ = 0;
};

TEST_F(LoopBookiesTest, OnlyALoopOnItsOwnThreadUsesALane) {
    is_light_ = true;
    write_for_a_second();
    EXPECT_EQ(dials_, 0);
    is_light_ = false;
    write_for_a_second();
    trunks_.set_reachable("b", false);
    EXPECT_TRUE(add());
    is_light_ = true;
    trunks_.set_reachable("b", true);
    lanes_.set_reachable("b", false);
    EXPECT_TRUE(add());
    EXPECT_EQ(dials_, 1);
}

TEST_F(LoopBookiesTest, AnIdleLaneClosesAlone) {
    write_for_a_second();
    world_.run_for(LoopBookies::kLaneTicks * BookieWatch::kTick);
    EXPECT_FALSE(lane_->is_open());
    write_for_a_second();
    EXPECT_TRUE(lane_->is_open());
}

TEST_F(LoopBookiesTest, ABookieThatTakesNoLaneGetsItsEntriesAndFewAttempts) {
    lanes_.set_reachable("b", false);
    for (int i = 0; i < LoopBookies::kLaneTicks + 3; ++i) write_for_a_second();
    EXPECT_EQ(dials_, 2);
}

TEST_F(LoopBookiesTest, ASilentLaneEndsTheTrunk) {
    write_for_a_second();
    lanes_.set_reachable("b", false);
    EXPECT_FALSE(add());
    EXPECT_FALSE(trunk_->is_open());
}

TEST_F(LoopBookiesTest, ALaneThatBreaksWhileIdleCostsNoEntry) {
    write_for_a_second();
    lane_->close();
    EXPECT_TRUE(add());
}

TEST_F(LoopBookiesTest, ALaneEndsWithItsTrunk) {
    write_for_a_second();
    trunk_->close();
    world_.run_for(BookieWatch::kTick + 10ms);
    EXPECT_FALSE(lane_->is_open());
    EXPECT_FALSE(link_->is_open());
}

TEST_F(LoopBookiesTest, TheMainLoopLearnsOfASuspect) {
    EXPECT_FALSE(watch_.is_suspect("b"));
    loop_.watch().suspect("b", "it is slow");
    world_.run_for(10ms);
    EXPECT_EQ(watch_.missing(), "b (it is slow)");
}

TEST_F(LoopBookiesTest, ALaneHidesNoRestart) { EXPECT_FALSE(adds_after_an_unnoticed_restart()); }

TEST_F(LoopBookiesTest, AnUnprovenLaneIsCaught) {
    const sim::ScopedMutant mutant{"ledger.lane_unproven"};
    EXPECT_TRUE(adds_after_an_unnoticed_restart());
}

}  // namespace
}  // namespace millrace::ledger
