// SPDX-License-Identifier: Apache-2.0
//
// The times and positions that a writer reports for watermarks.
#include <gtest/gtest.h>

#include "client/writer/testing/writer_fixture.h"

namespace millrace::client::testing {
namespace {

using namespace std::chrono_literals;

Result<void> note_time(WriterWorld& w, std::int64_t time) {
    return w.world.run([&] { return w.writer->note_time(time); });
}

WriterPosition tail_of(WriterWorld& w) {
    WriterPosition tail;
    for (const SegmentId id : w.cluster.current()) tail[id] = std::ssize(w.cluster.segment(id).data);
    return tail;
}

TEST(WriterTime, ThePositionCoversEarlierEventsAcrossScales) {
    WriterWorld w{1, 2};
    std::int64_t time = -2;
    for (const std::size_t segments : {8, 1, 3, 2}) {
        w.write_round(100);
        ASSERT_TRUE(note_time(w, ++time).ok());
        EXPECT_EQ(w.check(), "");
        EXPECT_EQ(w.cluster.time_notes.back().time, time);
        EXPECT_EQ(w.cluster.time_notes.back().position, tail_of(w));
        w.scale_to(segments);
    }
}

TEST(WriterTime, ThePositionCoversAnEventWhoseAcknowledgementWasLost) {
    WriterWorld w{1, 2};
    w.cluster.on_append = [](const FakeSegment&, const wire::Append&) { return AppendFate::kBreakAfter; };
    ASSERT_TRUE(w.write("a").ok());
    ASSERT_TRUE(note_time(w, 1).ok());
    EXPECT_EQ(w.check(), "");
    EXPECT_EQ(w.cluster.time_notes.back().position, tail_of(w));
}

TEST(WriterTime, AnOffsetNeverDecreases) {
    WriterWorld w{1, 1};
    TimeNotes notes{w.client.controller, w.world.random(), kStream};
    for (const std::int64_t offset : {100, 0}) {
        ASSERT_TRUE(w.world.run([&] { return notes.note(1, {{w.first(), offset}}); }).ok());
        EXPECT_EQ(w.cluster.time_notes.back().position.at(w.first()), 100);
    }
}

TEST(WriterTime, AFailedNoteLeavesTheWriterWorking) {
    WriterWorld w{1, 1};
    ASSERT_TRUE(note_time(w, 7).ok());
    EXPECT_TRUE(note_time(w, 6).error().detail().starts_with("time 6 is before 7"));
    w.cluster.reachable = false;
    EXPECT_TRUE(note_time(w, 8).error().is(ErrorCode::kUnavailable));
    w.cluster.reachable = true;
    w.write_round(1);
    EXPECT_TRUE(note_time(w, 8).ok());
    EXPECT_EQ(w.check(), "");
}

TEST(WriterTime, NotesNothingAfterAnEventHasFailed) {
    WriterWorld w{1, 1};
    w.cluster.seal_stream();
    w.write_round(1);
    EXPECT_TRUE(note_time(w, 1).error().is(ErrorCode::kSealed));
    w.stop(*w.writer);
    EXPECT_TRUE(w.cluster.time_notes.empty());
    EXPECT_TRUE(w.cluster.removed_writers.empty());
}

TEST(WriterTime, SignsOffOnceAfterItsLastNote) {
    WriterWorld w{1, 1};
    w.cluster.controller_delay = 1s;
    w.client.gate.spawn(w.client.runtime.executor, [&w]() -> Task<void> {
        EXPECT_TRUE((co_await w.writer->note_time(1)).ok());
        EXPECT_TRUE(w.cluster.removed_writers.empty());
    });
    w.world.run_for(10ms);
    w.cluster.controller_delay = 0s;
    w.stop(*w.writer);
    EXPECT_TRUE(note_time(w, 2).error().is(ErrorCode::kClosed));
    w.stop(*w.writer);
    ASSERT_EQ(w.cluster.time_notes.size(), 1u);
    EXPECT_EQ(w.cluster.removed_writers, std::vector<std::string>{w.cluster.time_notes[0].writer});
}

TEST(WriterTime, NotesTheWallClockThroughAJumpAndAnOutage) {
    WriterWorld w{1, 1, {.note_time_every = 1s}};
    const auto lag_ms = [&w] {
        return w.client.runtime.clock.wall_now().time_since_epoch().count() - w.cluster.time_notes.back().time;
    };
    w.world.run_for(2500ms);
    ASSERT_EQ(w.cluster.time_notes.size(), 3u);
    EXPECT_NEAR(lag_ms(), 500, 10);
    EXPECT_TRUE(note_time(w, 1).error().is(ErrorCode::kFailedPrecondition));

    w.app.jump_wall_clock(-20s);
    w.world.run_for(2s);
    ASSERT_EQ(w.cluster.time_notes.size(), 5u);
    EXPECT_EQ(w.cluster.time_notes[4].time, w.cluster.time_notes[2].time);

    w.cluster.reachable = false;
    w.world.run_for(1min);
    w.cluster.reachable = true;
    w.world.run_for(3s);
    EXPECT_NEAR(lag_ms(), 500, 500);
}

TEST(WriterTime, RejectsAnIntervalOutOfRange) {
    WriterWorld w{1, 1};
    for (const auto every : {-1ms, 99ms, 3'600'001ms, std::chrono::milliseconds::max()}) {
        EXPECT_TRUE(w.open({.note_time_every = every}).error().is(ErrorCode::kInvalidArgument));
    }
}

}  // namespace
}  // namespace millrace::client::testing
