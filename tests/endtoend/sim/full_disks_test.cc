// SPDX-License-Identifier: Apache-2.0
//
// A simulated cluster without a free byte on any node or in its storage. Times are simulated.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "client/reader/consumer.h"
#include "client/reader/reader_core.h"
#include "common/sim/probes.h"
#include "tests/endtoend/sim/nodes_fixture.h"

namespace millrace::testing {
namespace {

using namespace std::chrono_literals;

class FullCluster : public NodesFixture {
protected:
    static constexpr std::uint64_t kMebibyte = 1024 * 1024;
    static constexpr std::size_t kEventBytes = 32 * 1024;

    void SetUp() override {
        SimNodes::Options options{
            .containers = 3, .tiering_window_bytes = kMebibyte, .log = cluster::LogKind::kBuiltIn};
        options.bookie.store.reserve_bytes = 16 * kMebibyte;
        start_with({.min_segments = kSegments}, options);
        ASSERT_TRUE(writes_within(1s));
    }
    void fill_disks() {
        for (const std::uint32_t node : {1, 2, 3}) nodes_->machine(node).disk().fill_up();
    }
    // Windows have used up their quarter of its reserve.
    void fill_storage() {
        nodes_->storage().set_capacity(nodes_->storage().used_bytes() + 3 * kMebibyte, 4 * kMebibyte);
    }
    void write_until_refused() {
        for (int round = 0; round < 100 && writes_within(20s, kEventBytes); ++round) world_.run_for(500ms);
        ASSERT_LT(acknowledged_, written_);
    }
    Position tail() {
        return world_.run([this] { return admin_->tail(stream_); }).value();
    }
    // The number of events between the head and the tail.
    int read_all() {
        const Position until = tail();
        return world_.run([&]() -> Task<int> {
            const auto core = (co_await client::ReaderCore::open(*client_, stream_, {.until = until})).value();
            client::Consumer consumer{core->handover(), core->start_position(), [core] { core->resume(); }};
            const MonotonicTime latest = world_.now() + 1min;
            int events = 0;
            for (auto next = consumer.poll(); world_.now() < latest; next = consumer.poll()) {
                if (!next) {
                    co_await core->wait_arrived(latest);
                    continue;
                }
                if (!next->ok() || (*next)->outcome != EventReader::Outcome::kEvent) break;
                ++events;
            }
            co_await core->stop();
            co_return events;
        });
    }
    // Returns the number of events that it has removed.
    int truncate() {
        const int events = read_all();
        const Position at = tail();
        const Result<void> done = world_.run([&] { return admin_->truncate(stream_, at); });
        EXPECT_TRUE(done.ok()) << done.error().to_string() << nodes_->describe();
        return events;
    }
};

TEST_F(FullCluster, ReadsAndTruncatesAfterRestartsAndThenItsWritersContinue) {
    fill_storage();
    for (int round = 0; round < 24; ++round) ASSERT_TRUE(writes_within(5s, kEventBytes));
    fill_disks();
    ASSERT_NO_FATAL_FAILURE(write_until_refused());
    for (int restart = 0; restart < 4; ++restart) {
        fill_disks();
        ASSERT_NO_FATAL_FAILURE(restart_all());
        world_.run_for(5s);
        EXPECT_GE(read_all(), acknowledged_);
    }
    EXPECT_TRUE(nodes_->built_in(1)->status().full);
    EXPECT_THAT(nodes_->health(1), ::testing::HasSubstr("millrace stream truncate"));

    // While it waits, the cluster must not use up its reserves, or the disk of ZooKeeper.
    world_.run_for(1min);
    const std::uint64_t commits = nodes_->built_in(1)->written();
    const metadata::ChangeId changes = nodes_->ensemble().last_change();
    world_.run_for(3min);
    EXPECT_LT(nodes_->built_in(1)->written() - commits, 20u);
    EXPECT_LT(nodes_->ensemble().last_change().number() - changes.number(), 20);

    const int removed = truncate();
    ASSERT_TRUE(writes_within(2min));
    EXPECT_EQ(removed + read_all(), written_);
    EXPECT_EQ(nodes_->counts().failed_starts + nodes_->counts().fail_stops, 0u);
}

// The nodes admit these events before they can know that the bookies are full, and no reserve could hold them.
TEST_F(FullCluster, DropsTheEventsThatItHasAdmittedSoThatADeletionCanPass) {
    fill_storage();
    fill_disks();
    EXPECT_FALSE(writes_within(20s, kMebibyte));
    EXPECT_GT(sim::probe_count("ledger.refused_entries_dropped"), 0u);
    const int removed = truncate();
    EXPECT_GE(removed, acknowledged_);
    for (const std::uint32_t node : {1, 2, 3}) nodes_->machine(node).disk().make_room();
    nodes_->storage().set_capacity(UINT64_MAX);
    ASSERT_TRUE(writes_within(2min));
    EXPECT_EQ(removed + read_all(), written_);
    fill_disks();
    ASSERT_NO_FATAL_FAILURE(restart_all());
    world_.run_for(5s);
    delete_stream();
}

// As many logs as by default, on small disks.
class SmallFullCluster : public FullCluster {
protected:
    void SetUp() override {
        SimNodes::Options options{.containers = 16, .log = cluster::LogKind::kBuiltIn};
        options.bookie.store.reserve_bytes = 96 * kMebibyte;
        start_with({.min_segments = kSegments}, options);
        for (const std::uint32_t node : {1, 2, 3})
            nodes_->machine(node).disk().options().capacity_bytes = 400 * kMebibyte;
        ASSERT_NO_FATAL_FAILURE(restart_all());
        ASSERT_TRUE(writes_within(10s));
        ASSERT_EQ(nodes_->machine(1).disk().contents("/data/journal/reserve").size(), 96 * kMebibyte);
    }
};

// Each log ends with the largest entries, which every takeover must copy until one has ended its ledger.
TEST_F(SmallFullCluster, OpensAllContainersHoweverOftenTheNodesCrashInTheirTakeovers) {
    fill_storage();
    for (int round = 0; round < 3; ++round) (void)writes_within(0s, kMebibyte);
    ASSERT_TRUE(within(1min, [this] { return acknowledged_ == written_; }));
    constexpr std::uint64_t kCrashes = 6;
    const auto copies = [before = sim::probe_count("ledger.large_tail_copied")] {
        return sim::probe_count("ledger.large_tail_copied") - before;
    };
    for (std::uint64_t crash = 0; crash < kCrashes; ++crash) {
        for (const std::uint32_t node : {1, 2, 3}) nodes_->kill(node);
        fill_disks();
        const std::uint64_t crash_at = copies() + 2 + crash;
        for (const std::uint32_t node : {1, 2, 3}) nodes_->start(node);
        ASSERT_TRUE(within(1min, [&] { return nodes_->serving() || copies() >= crash_at; }));
    }
    ASSERT_NO_FATAL_FAILURE(restart_all());
    EXPECT_GT(copies(), 0u);
    EXPECT_LE(copies(), 16 + 3 * kCrashes) << "a crash wastes only one log's copies for each node";
    EXPECT_TRUE(nodes_->built_in(1)->status().full);
    EXPECT_EQ(truncate(), written_);
    EXPECT_TRUE(writes_within(2min));
}

}  // namespace
}  // namespace millrace::testing
