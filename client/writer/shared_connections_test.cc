// SPDX-License-Identifier: Apache-2.0
//
// Tests that segments and writers share a few connections, and that a failure of one does not affect the others.
#include <gtest/gtest.h>

#include "client/writer/testing/writer_fixture.h"

namespace millrace::client::testing {
namespace {

using namespace std::chrono_literals;

static_assert(AppendPool::kWritersMax <= wire::AppendAssembler::kMaxWriters);

TEST(SharedConnections, CarryMoreSegmentsThanAStoreTakesOnOne) {
    WriterWorld w{1, wire::AppendAssembler::kMaxWriters + 1};
    w.cluster.controller_delay = 1ms;
    w.write_each_segment();
    ASSERT_TRUE(w.flush().ok());
    EXPECT_EQ(w.check(), "");
    EXPECT_EQ(w.cluster.connections_made, 2u);
    EXPECT_LE(w.cluster.uri_calls, Locations::kAskingMax);
}

TEST(SharedConnections, ALongQueueOfLookupsDoesNotUseUpTheConnectTimeout) {
    WriterWorld w{1, 1000, {}, true, {3s, 3s}};
    ASSERT_TRUE(w.world.run([&] { return w.cluster.add_store(); }).ok());
    for (const SegmentId id : w.cluster.current()) w.cluster.owners[id] = static_cast<std::size_t>(id.value % 2);
    w.cluster.controller_delay = 700ms;
    const MonotonicTime begin = w.world.now();
    w.write_each_segment();
    ASSERT_TRUE(w.flush().ok());
    EXPECT_GT(w.world.now() - begin, 4s);
    EXPECT_EQ(w.check(), "");
    EXPECT_EQ(w.cluster.connections_made, 2u);
}

TEST(SharedConnections, AWrongGuessEndsTheGuessing) {
    WriterWorld w{1, 3};
    ASSERT_TRUE(w.world.run([&] { return w.cluster.add_store(); }).ok());
    w.cluster.owners = {{SegmentId{1}, 1}, {SegmentId{2}, 1}};
    for (const double position : {0.1, 0.5, 0.9}) {
        ASSERT_TRUE(w.writer->write(position, "event", {}).ok());
        ASSERT_TRUE(w.flush().ok());
    }
    EXPECT_EQ(w.cluster.setups, 4u);
}

TEST(SharedConnections, AnAbandonedWriterDoesNotDisturbTheOthers) {
    WriterWorld w{1, 4};
    const auto other = w.open().value();
    w.cluster.on_append = [](const FakeSegment&, const wire::Append&) { return AppendFate::kStoreSilently; };
    ASSERT_TRUE(other->write(0.5, "other#0", {}).ok());
    w.write_each_segment();
    w.world.run_for(1s);
    w.stop(*other);
    w.cluster.release();
    ASSERT_TRUE(w.flush().ok());
    EXPECT_EQ(w.check(), "");
    EXPECT_EQ(w.cluster.setups, 5u);
    EXPECT_EQ(w.cluster.connections_made, 1u);
}

TEST(SharedConnections, AHaltedContainerDoesNotLockTheOthersOut) {
    WriterWorld w{1, 4};
    w.cluster.halted = {w.first()};
    w.write_each_segment();
    w.world.run_for(5s);
    EXPECT_EQ(w.writer->stats().acknowledged_events, 3u);
    const std::size_t connections = w.cluster.connections_made;
    const Error error = w.flush().error();
    EXPECT_NE(error.detail().find("the container has halted"), std::string::npos) << error.detail();
    EXPECT_EQ(w.cluster.connections_made, connections);
}

TEST(SharedConnections, AThrottledBacklogStarvesNoOtherWriter) {
    WriterWorld w{1, 1};
    w.cluster.append_delay = 4s;
    const std::string block(Block::kFullBytes, 'x');
    for (int i = 0; i < 40; ++i) ASSERT_TRUE(w.writer->write(0.5, block, {}).ok());
    w.world.run_for(5s);
    // The new writer's set-up waits behind the backlog for longer than the connect timeout.
    const auto other = w.open().value();
    ASSERT_TRUE(other->write(0.5, "small", {}).ok());
    ASSERT_TRUE(w.flush(*other).ok());
    EXPECT_LT(w.writer->stats().acknowledged_events, 20u);
    EXPECT_EQ(w.cluster.connections_made, 1u);

    w.cluster.append_delay = 0s;
    w.cluster.cut_connections();
    w.world.run_for(5s);
    ASSERT_TRUE(w.flush().ok());
    EXPECT_EQ(w.cluster.segment(w.first()).events().size(), 41u);
    EXPECT_LT(w.client.connections.counters.most_queued_bytes, 2u * 1024 * 1024);
}

TEST(SharedConnections, ANewSetUpRecoversADroppedAcknowledgement) {
    WriterWorld w{1, 1};
    w.cluster.on_append = [](const FakeSegment&, const wire::Append&) { return AppendFate::kStoreSilently; };
    w.write_each_segment();
    ASSERT_TRUE(w.flush().ok());
    EXPECT_EQ(w.cluster.appends, 1u);
    EXPECT_EQ(w.cluster.connections_made, 1u);
}

TEST(SharedConnections, DoNotPileUpWithClosedWriters) {
    WriterWorld w{1, 1};
    w.client.appends.set_writers_max(32);
    for (int i = 0; i < 160; ++i) {
        const auto other = w.open().value();
        ASSERT_TRUE(other->write(0.5, "other#" + std::to_string(w.written["other"]++), {}).ok());
        ASSERT_TRUE(w.flush(*other).ok());
        // One writer stays on each connection.
        if (i % 30 != 0) w.stop(*other);
        w.write_each_segment();
        w.world.run_for(200ms);
        ASSERT_LE(w.cluster.open_connections(), 2u);
    }
    EXPECT_EQ(w.check(), "");
    EXPECT_EQ(w.cluster.connections_made, 6u);
    w.stop(*w.writer);
    for (const auto& other : w.others) w.stop(*other);
    w.world.run_for(std::chrono::seconds{AppendConnection::kIdleSecondsMax + 2});
    EXPECT_EQ(w.cluster.open_connections(), 0u);
}

TEST(SharedConnections, TheNextOneOpensBeforeItIsNeeded) {
    WriterWorld w{1, 31};
    w.client.appends.set_writers_max(32);
    w.write_each_segment();
    w.world.run_for(1s);
    EXPECT_EQ(w.cluster.connections_made, 2u);
    w.scale_to(8);
    w.write_each_segment();
    ASSERT_TRUE(w.flush().ok());
    EXPECT_EQ(w.cluster.connections_made, 2u);
}

TEST(SharedConnections, ReadsOverflowIntoASecondOne) {
    WriterWorld w{1, 1};
    const auto read = [&w](wire::RequestId id) -> wire::Message {
        return wire::ReadSegment{segment_name(kStream, w.first()), 0, 100, "", id};
    };
    for (std::size_t i = 0; i <= SegmentPool::kCallsMax; ++i) {
        w.client.gate.spawn(w.client.runtime.executor, [&w, read]() -> Task<void> {
            Retry retry = w.client.segment_retry(true);
            (void)co_await w.client.pool.call(kStream, w.first(), read, retry, std::nullopt);
        });
    }
    w.world.run_for(1s);
    EXPECT_EQ(w.cluster.waiting_reads(), SegmentPool::kCallsMax + 1);
    EXPECT_EQ(w.cluster.connections_made, 2u);
}

}  // namespace
}  // namespace millrace::client::testing
