// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/state/pace.h"

#include <gtest/gtest.h>

namespace millrace::tiering {
namespace {

using namespace std::chrono_literals;

TEST(Pace, IsBackloggedWhileMoreMovesThanTheCacheHolds) {
    Pace pace{16 << 20};
    const MonotonicTime now{1s};
    const std::uint64_t more = 13 << 20, less = 12 << 20, difference = 1 << 20;
    pace.change_untiered(0, more);
    EXPECT_FALSE(pace.backlogged(now, 0)) << "nothing moves";
    {
        Pace::Move move{pace, now};
        EXPECT_TRUE(pace.backlogged(now, 0));
        EXPECT_FALSE(pace.backlogged(now + 2s, 0)) << "nor does it with a storage that hangs";
        move.moved(0, now + 2s);
        EXPECT_TRUE(pace.backlogged(now + 3s, 0));
        pace.change_untiered(more, less);
        EXPECT_FALSE(pace.backlogged(now + 3s, 0));
        EXPECT_TRUE(pace.backlogged(now + 3s, difference)) << "what has been admitted comes, too";
        pace.change_untiered(less, more);
        EXPECT_TRUE(pace.backlogged(now + 3s, 0));
        move.moved(difference, now + 3s);
        EXPECT_FALSE(pace.backlogged(now + 3s, 0)) << "what has been handed over is not waited for twice";
    }
    EXPECT_FALSE(pace.backlogged(now + 3s, 0));
    {
        const Pace::Move next{pace, now};
        EXPECT_TRUE(pace.backlogged(now, 0)) << "a move that ended without its window has moved nothing";
    }
    pace.change_untiered(more, 0);
}

TEST(Pace, PausesMovesWhileTheCacheHasRoom) {
    Pace pace{16 << 20};
    pace.change_untiered(0, 4 << 20);
    Pace::Move move{pace, MonotonicTime{1s}};
    EXPECT_FALSE(move.is_urgent());
    EXPECT_EQ(move.pause(256 << 10), 15'625us) << "a sixteenth of the time for a sixteenth of what is untiered";
    EXPECT_EQ(move.pause(4 << 20), Pace::kPauseMax);
    {
        const Pace::Move other{pace, MonotonicTime{1s}};
        EXPECT_EQ(move.pause(128 << 10), 15'625us) << "two share the disk";
    }
    pace.change_untiered(4 << 20, 8 << 20);
    EXPECT_TRUE(move.is_urgent());
    pace.change_untiered(8 << 20, 2 << 20);
    EXPECT_TRUE(move.is_urgent()) << "a bulk load does not begin to pause with each window";
    pace.change_untiered(2 << 20, 1 << 20);
    EXPECT_FALSE(move.is_urgent());
    pace.change_untiered(1 << 20, 0);
    EXPECT_EQ(move.pause(1), 0us);
}

TEST(Pace, GivesOutTurnsOneAfterAnotherWithRestsThatShrinkAsTheBacklogGrows) {
    Pace pace{16 << 20};
    const MonotonicTime now{1s};
    pace.change_untiered(0, 4 << 20);
    EXPECT_EQ(pace.book_turn(now, 1ms), now + 3ms);
    EXPECT_EQ(pace.book_turn(now, 1ms), now + 7ms) << "a second container waits for the first one's turn and rest";
    pace.change_untiered(4 << 20, 6 << 20);
    EXPECT_EQ(pace.book_turn(now + 1s, 1ms), now + 1s + 1500us);
    pace.change_untiered(6 << 20, 8 << 20);
    EXPECT_EQ(pace.book_turn(now + 1s, 1ms), now + 1s);
    pace.change_untiered(8 << 20, 0);
}

TEST(Pace, SpacesReplaysOnlyBesideWritersAndLetsThemCatchUp) {
    constexpr std::size_t kMB = 1'000'000;
    Pace pace{16 << 20};
    const MonotonicTime now{1s};
    for (int i = 0; i < 2; ++i) EXPECT_EQ(pace.book_replay(now, kMB, 100us), now);
    pace.note_commit(now, 100);
    EXPECT_EQ(pace.book_replay(now, kMB, 100us), now);
    EXPECT_EQ(pace.book_replay(now, kMB, 1s), now + 2ms);
    EXPECT_EQ(pace.book_replay(now, kMB, 100us), now + 10ms) << "a thread that lost its core stalls no replay";
    pace.note_commit(now, kMB);
    for (int i = 0; i < 2; ++i) EXPECT_EQ(pace.book_replay(now, kMB, 100us), now);
    EXPECT_EQ(pace.book_replay(now, kMB, 100us), now + 12ms);
    for (int i = 0; i < 2; ++i) EXPECT_EQ(pace.book_replay(now + 100ms, kMB, 100us), now + 100ms);
}

}  // namespace
}  // namespace millrace::tiering
