// SPDX-License-Identifier: Apache-2.0
//
// Seeking by time, and watermarks, in a simulated cluster.
#include "client/writer/time_notes.h"
#include "proto/records/controller.pb.h"
#include "tests/endtoend/sim/nodes_fixture.h"
#include "tests/sim/scoped_mutant.h"

namespace millrace::testing {
namespace {

using namespace std::chrono_literals;

class StreamTime : public NodesFixture {
protected:
    // Writes to every segment.
    void write_some(std::size_t bytes = 100) {
        world_.run([&]() -> Task<void> {
            for (int i = 0; i < 8; ++i) EXPECT_TRUE(writer_->write((i + 0.5) / 8, std::string(bytes, 'x'), {}).ok());
            EXPECT_TRUE((co_await writer_->flush(writer_->staging().begin_flush())).ok());
        });
    }
    // Waits for the next second to begin, and returns the time.
    WallTime next_second() {
        world_.run_for(1s);
        return runtime_.clock.wall_now();
    }
    void replace_segment(std::size_t index) {
        const auto segment = description().segments.at(index);
        ASSERT_TRUE(world_.run([&] { return admin_->scale(stream_, {segment.id}, {segment.range}); }).ok());
    }
    void truncate(const Position& at) {
        ASSERT_TRUE(world_.run([&] { return admin_->truncate(stream_, at); }).ok());
    }
    Position tail() {
        return world_.run([this] { return admin_->tail(stream_); }).value();
    }
    std::string at(WallTime time) {
        return world_.run([&] { return admin_->position_at(stream_, time); }).value().to_string();
    }

    void note(client::TimeNotes& writer, std::int64_t time) {
        const Position position = tail();
        ASSERT_TRUE(world_.run([&] { return writer.note(time, position.offsets); }).ok());
    }
};

TEST_F(StreamTime, ATruncationKnowsTheWrongClockOfAnotherNode) {
    start_with({.min_segments = kSegments});
    // Takes the steps of `stream truncate --at`.
    const auto cut_for = [this](WallTime time) {
        records::SafeTime safe;
        safe.set_time_ms(time.time_since_epoch().count());
        const std::int64_t asked_ms = runtime_.clock.wall_now().time_since_epoch().count();
        const auto ask = [&] {
            return client_->controller.call("/millrace.Cluster/getSafeTime", safe.SerializeAsString());
        };
        EXPECT_TRUE(safe.ParseFromString(world_.run(ask).value()));
        return at(
            WallTime{std::chrono::milliseconds{safe.time_ms() - std::max<std::int64_t>(asked_ms - safe.now_ms(), 0)}});
    };
    world_.run_for(3min);
    nodes_->machine(3).jump_wall_clock(-2min);
    const WallTime before = next_second();
    const std::string head = tail().to_string();
    ASSERT_TRUE(writes_within(10s));
    ASSERT_NE(at(before), head) << "some new events must look old";
    EXPECT_EQ(cut_for(before), head);

    world_.run_for(70s);
    nodes_->machine(3).jump_wall_clock(2min);
    world_.run_for(6min);
    restart_all();
    world_.run_for(70s);
    EXPECT_EQ(cut_for(before), head);
    // Another leader resumes the age clock at its last record, and so distrusts the clocks for five more minutes.
    world_.run_for(5min);
    ASSERT_TRUE(writes_within(1min));
    EXPECT_EQ(cut_for(next_second()), tail().to_string());
}

TEST_F(StreamTime, SeekingSurvivesScalesTieringRestartsAndTruncation) {
    start_with({.min_segments = 3}, {.tiering_window_bytes = 64 * 1024});
    std::vector<std::pair<WallTime, Position>> moments;
    for (std::size_t i = 0; i < 80; ++i) {
        const WallTime time = next_second();
        moments.emplace_back(time, tail());
        write_some(4000);
        replace_segment(i % 2);
    }
    restart_all();
    for (const auto& [time, position] : moments) ASSERT_EQ(at(time), position.to_string());
    EXPECT_EQ(at(moments[0].first - 24h), moments[0].second.to_string());
    EXPECT_EQ(at(moments[0].first + 24h), tail().to_string());
    truncate(moments[40].second);
    for (std::size_t i = 0; i < moments.size(); i += 3) {
        ASSERT_EQ(at(moments[i].first), moments[std::max<std::size_t>(i, 40)].second.to_string());
    }
}

TEST_F(StreamTime, KeysThatWereTruncatedBeyondTheTimeStartAtTheHead) {
    start_with({.min_segments = 2});
    write_some();
    const WallTime time = next_second();
    write_some();
    replace_segment(1);
    replace_segment(0);
    write_some();
    truncate(Position::parse("s/t:0.1@0,2.3@108").value());
    EXPECT_EQ(*Position::parse(at(time)), *Position::parse("s/t:0.1@432,2.3@108"));
}

TEST_F(StreamTime, SeekingRecoversFromAWrongDate) {
    start_with({});
    for (const std::chrono::hours jump : {10'000h, -10'000h}) {
        for (const std::uint32_t node : {1, 2, 3}) nodes_->machine(node).jump_wall_clock(jump);
        next_second();
        write_some();
    }
    const WallTime time = next_second();
    const Position then = tail();
    write_some();
    EXPECT_EQ(at(time), then.to_string());
}

TEST_F(StreamTime, ScalesUnderAClockThatIsBehindMakeNoPositionLate) {
    start_with({});
    std::vector<std::pair<WallTime, Position>> moments;
    for (int epoch = 0; epoch < 70; ++epoch) {
        // The binary search begins in the middle.
        if (epoch == 33 || epoch == 38) {
            for (const std::uint32_t node : {1, 2, 3}) nodes_->machine(node).jump_wall_clock(epoch == 33 ? -24h : 24h);
        }
        const WallTime time = next_second();
        moments.emplace_back(time, tail());
        write_some();
        replace_segment(0);
    }
    for (const std::size_t epoch : {0, 1, 20, 32, 39, 69})
        EXPECT_EQ(at(moments[epoch].first), moments[epoch].second.to_string());
    const sim::ScopedMutant mutant{"time.trust_one_seal"};
    EXPECT_NE(at(moments[20].first), moments[20].second.to_string());
}

TEST_F(StreamTime, WatermarksFollowTheSlowestWriterThroughScalesAndRestarts) {
    start_with({.min_segments = 2});
    client::TimeNotes slow{client_->controller, runtime_.random, stream_};
    client::TimeNotes fast{client_->controller, runtime_.random, stream_};
    EXPECT_EQ(next_watermark(), "none");
    write_some();
    note(slow, 10);
    note(fast, 50);
    EXPECT_EQ(next_watermark(), "10..50 s/t:0.0@432,0.1@432");
    note(slow, 20);
    replace_segment(0);
    write_some();
    restart_all();
    note(fast, 60);
    EXPECT_EQ(next_watermark(), "20..60 s/t:0.1@864,1.2@432");
    // The slow writer goes silent. The fast writer's last time still counts, although that writer was removed.
    world_.run([&] { return fast.remove_writer(); });
    EXPECT_EQ(next_watermark(), "20..60 s/t:0.1@864,1.2@432");
    world_.run_for(10200ms);
    EXPECT_EQ(next_watermark(), "60..60 s/t:0.1@864,1.2@432");
    note(slow, 30);
    EXPECT_EQ(next_watermark(), "60..60 s/t:0.1@864,1.2@432");
}

TEST_F(StreamTime, ManyFinishedWritersHoldWatermarksBackNoLongerThanOne) {
    start_with({});
    for (std::int64_t time = 1; time <= 20; ++time) {
        client::TimeNotes writer{client_->controller, runtime_.random, stream_};
        note(writer, time);
        if (time <= 10) world_.run([&] { return writer.remove_writer(); });
    }
    EXPECT_EQ(next_watermark(), "11..20 s/t:0.0@0");
    world_.run_for(21s);
    EXPECT_EQ(next_watermark(), "20..20 s/t:0.0@0");
}

TEST_F(StreamTime, AnOutageOfZooKeeperDoesNotCountAsAWritersSilence) {
    start_with({});
    client::TimeNotes slow{client_->controller, runtime_.random, stream_};
    client::TimeNotes fast{client_->controller, runtime_.random, stream_};
    note(slow, 10);
    note(fast, 50);
    EXPECT_EQ(next_watermark(), "10..50 s/t:0.0@0");
    nodes_->keep_sessions();
    for (const std::uint32_t node : {1, 2, 3}) nodes_->cut_from_zookeeper(node, 2min);
    world_.run_for(2min + 5s);
    EXPECT_EQ(next_watermark(), "10..50 s/t:0.0@0");
    world_.run_for(30s);
    EXPECT_EQ(next_watermark(), "50..50 s/t:0.0@0");
}

TEST_F(StreamTime, TheNotesOfADeletedStreamCountForNothing) {
    start_with({});
    client::TimeNotes writer{client_->controller, runtime_.random, stream_};
    note(writer, 100);
    make_stream_again({});
    EXPECT_EQ(next_watermark(), "none");
    for (const std::string& path : nodes_->metadata_paths()) {
        EXPECT_FALSE(path.starts_with("/controller/writers") && path.find('+') != std::string::npos) << path;
    }
}

}  // namespace
}  // namespace millrace::testing
