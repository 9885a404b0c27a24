// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/log/journal/commit_place.h"

#include <gtest/gtest.h>

#include "tests/sim/world.h"

namespace millrace::log {
namespace {

using namespace std::chrono_literals;

// Each reading is `step` later than the last, as if every turn of the loop took that long.
class SteppingClock final : public Clock {
public:
    MonotonicTime now() const override { return time += step; }
    WallTime wall_now() const override { return {}; }
    std::chrono::milliseconds uptime() const override { return {}; }
    std::string boot_id() const override { return {}; }
    TimerId schedule(MonotonicTime, Executor, UniqueFunction<void()>) override { return 0; }
    void cancel(TimerId) override {}

    mutable MonotonicTime time;
    std::chrono::nanoseconds step = 1us;
};

class CommitPlaceTest : public ::testing::Test {
protected:
    bool here(std::size_t records = 3, std::size_t bytes = 4096, bool was_idle = false) {
        return world.run([&] { return place.may_commit_here(records, bytes, was_idle); });
    }
    void commits(int count, std::chrono::nanoseconds each, bool were_here = false) {
        for (int i = 0; i < count; ++i) place.committed(4096, each, were_here);
    }

    sim::World world{1};
    SteppingClock clock;
    CommitPlace place{clock};
};

TEST_F(CommitPlaceTest, ASlowDiskNeverBlocksTheLoop) {
    for (int i = 0; i < 200; ++i) {
        EXPECT_FALSE(here(1, 100, true));
        commits(1, 1ms);
    }
    commits(10, 100us);
    EXPECT_TRUE(here());
}

TEST_F(CommitPlaceTest, ThreadSwitchesDoNotCountAgainstTheDisk) {
    commits(30, 500us);
    EXPECT_TRUE(here());
    commits(30, 500us, true);
    EXPECT_FALSE(here());
}

TEST_F(CommitPlaceTest, OnlySmallBatchesCommitHere) {
    commits(30, 100us);
    EXPECT_TRUE(here(3, CommitPlace::kBytesMax));
    EXPECT_FALSE(here(3, CommitPlace::kBytesMax + 1));
}

TEST_F(CommitPlaceTest, AStallCountsAtOnceButADelayDoesNot) {
    commits(30, 100us);
    commits(1, 5ms);
    EXPECT_TRUE(here());
    commits(1, 500ms);
    EXPECT_FALSE(here());
}

TEST_F(CommitPlaceTest, ABusyLoopHandsCommitsOverAndSeldomDelaysThem) {
    commits(30, 100us);
    clock.step = 30us;
    EXPECT_FALSE(here());
    const MonotonicTime before = clock.time;
    for (int i = 0; i < CommitPlace::kBusyCommits; ++i) EXPECT_FALSE(here());
    EXPECT_EQ(clock.time, before);
    clock.step = 1us;
    EXPECT_TRUE(here());
}

TEST_F(CommitPlaceTest, ALoneWriterNeverWaits) {
    commits(30, 100us);
    for (int i = 0; i < CommitPlace::kLoneCommits; ++i) here(1, 100, true);
    const MonotonicTime before = clock.time;
    EXPECT_TRUE(here(1, 100, true));
    EXPECT_EQ(clock.time, before);
}

}  // namespace
}  // namespace millrace::log
