// SPDX-License-Identifier: Apache-2.0
//
// Failover in a simulated cluster whose parts are slow, or fail again and again. Each rule has a planted mistake that
// its scenario must notice. Times are simulated.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "common/sim/probes.h"
#include "common/telemetry/metrics.h"
#include "tests/endtoend/sim/nodes_fixture.h"
#include "tests/sim/scoped_mutant.h"

namespace millrace::testing {
namespace {

using namespace std::chrono_literals;

class Stress : public NodesFixture {
protected:
    void start(SimNodes::Options options = {}) {
        start_with({.min_segments = kSegments}, std::move(options));
        ASSERT_TRUE(writes_within(1s));
    }
    std::ptrdiff_t assigned_to(cluster::NodeId node) const {
        return std::ranges::count(nodes_->state().map.assigned, node);
    }
    // Each claim of a log raises its epoch.
    std::uint64_t claims() const {
        std::uint64_t sum = 0;
        for (std::uint32_t number = 0; number < nodes_->state().containers(); ++number)
            sum += nodes_->log_record(ContainerId{number})->epoch.number();
        return sum;
    }
    static std::uint64_t declines() { return sim::probe_count("cluster.container_declined"); }
    void set_sync_time(std::chrono::nanoseconds time) {
        for (const std::uint32_t number : {1, 2, 3}) nodes_->bookie(number).trouble().sync_time_min = time;
    }
    void cut_from_bookies(const std::string& host) {
        for (const char* bookie : {"bookie1", "bookie2", "bookie3"}) world_.network().partition(host, bookie);
    }

    // The takeovers wait for three slow syncs in a row. Returns the number of declines.
    std::uint64_t fail_over_slowly() {
        start();
        const std::uint64_t before = declines();
        set_sync_time(4500ms);
        nodes_->kill(3);
        EXPECT_TRUE(within(5s, [this] { return nodes_->state().member(3) == nullptr; }));
        (void)writes_within(1min);
        return declines() - before;
    }
    // No sync ends until the second nodes have tried for more than ten seconds. Returns the number of declines.
    std::uint64_t fail_over_without_progress() {
        start();
        const std::uint64_t before = declines();
        set_sync_time(1min);
        nodes_->kill(3);
        EXPECT_TRUE(within(20s, [&] { return declines() > before; }));
        world_.run_for(11s);
        set_sync_time(0s);
        EXPECT_TRUE(writes_within(1min));
        return declines() - before;
    }
    // Returns the longest wait of the writer.
    std::chrono::nanoseconds freeze_four_times() {
        start({.rebalance_after = 2s, .log = cluster::LogKind::kBuiltIn});
        nodes_->keep_sessions();
        std::chrono::nanoseconds longest{0};
        for (int freeze = 0; freeze < 4; ++freeze) {
            EXPECT_TRUE(within(1min, [this] { return nodes_->at_rest() && assigned_to(3) > 0; }));
            const MonotonicTime began = world_.now();
            nodes_->machine(3).pause();
            (void)writes_within(15s);
            longest = std::max(longest, world_.now() - began);
            nodes_->machine(3).resume();
            world_.run_for(1s);
        }
        return longest;
    }
    bool writes_soon_after_a_node_loses_its_bookies() {
        start();
        cut_from_bookies("node2");
        return writes_within(4s);
    }
    // Returns the number of claims.
    std::uint64_t silence_all_bookies() {
        start();
        const std::uint64_t before = claims();
        cut_from_bookies("node1");
        (void)writes_within(1s);
        // The idle connections of the other nodes still look healthy.
        for (const char* host : {"node2", "node3"}) {
            for (const char* bookie : {"bookie1", "bookie2", "bookie3"}) world_.network().clog(host, bookie, 8s);
        }
        world_.run_for(8s);
        const std::uint64_t during = claims() - before;
        world_.network().heal_all();
        EXPECT_TRUE(writes_within(15s));
        EXPECT_TRUE(within(2min, [this] { return nodes_->at_rest(); }));
        return during;
    }
    // These nodes cannot read the snapshots of the containers of node 3.
    bool writes_after_halts_on(std::initializer_list<std::uint32_t> garbled) {
        start();
        world_.run_for(6min);
        for (const std::uint32_t node : garbled) nodes_->garble_storage(node, true);
        nodes_->kill(3);
        return writes_within(5s);
    }
    // The client loses its controller at the moment at which ZooKeeper has `name`, and tries another one.
    bool creates_despite_lost_reply(const std::string& name,
                                    std::function<Task<Result<bool>>(client::ControllerClient&)> create) {
        std::optional<Result<bool>> created;
        world_.spawn_on(client_host_, [&]() -> Task<void> {
            client::ControllerClient controller{runtime_, rpc_, nodes_->controllers(), 10s};
            Result<bool> result = co_await create(controller);
            co_await controller.close();
            created.emplace(std::move(result));
        });
        const auto is_it = [&name](const std::string& path) { return path.ends_with(name); };
        EXPECT_TRUE(within(1s, [&] { return std::ranges::any_of(nodes_->metadata_paths(), is_it); }));
        world_.network().partition("client", nodes_->controllers().front().host);
        EXPECT_FALSE(within(500ms, [&] { return created.has_value(); }));
        EXPECT_TRUE(within(5min, [&] { return created.has_value(); }));
        world_.network().heal_all();
        return created && created->ok() && created->value();
    }
};

TEST_F(Stress, ASlowTakeoverFinishes) {
    EXPECT_EQ(fail_over_slowly(), 0u);
    EXPECT_EQ(acknowledged_, written_);
}
TEST_F(Stress, NoticesADeclineDespiteProgress) {
    const sim::ScopedMutant mutant{"cluster.progress_does_not_count"};
    EXPECT_GT(fail_over_slowly(), 0u);
}

TEST_F(Stress, TheSecondNodeThatTriesGetsMoreTime) { EXPECT_EQ(fail_over_without_progress(), 2u); }
TEST_F(Stress, NoticesATimeLimitThatStays) {
    const sim::ScopedMutant mutant{"cluster.time_limit_stays"};
    EXPECT_GT(fail_over_without_progress(), 2u);
}

TEST_F(Stress, TheFourthFreezeCostsNoMoreThanTheFirstAndTheStatusShowsTheProbation) {
    EXPECT_LT(freeze_four_times(), 4s);
    const cluster::Status status = cluster::decode_status(cluster::encode(nodes_->status())).value();
    EXPECT_EQ(status.nodes.at(2).wrong_evictions, 3u);
    EXPECT_EQ(status.nodes.at(0).wrong_evictions, 0u);
}
TEST_F(Stress, NoticesPatienceWithAFrozenOwner) {
    const sim::ScopedMutant mutant{"cluster.patience_with_owners"};
    EXPECT_GT(freeze_four_times(), 10s);
}

TEST_F(Stress, ANodeThatLosesItsBookiesHandsOverSoonAndGetsItsShareBack) {
    EXPECT_TRUE(writes_soon_after_a_node_loses_its_bookies());
    EXPECT_EQ(assigned_to(2), 0);
    EXPECT_FALSE(within(3min, [this] { return assigned_to(2) > 0; }));
    world_.network().heal_all();
    EXPECT_TRUE(within(10s, [this] { return nodes_->at_rest(); }));
    EXPECT_TRUE(writes_within(1s));
}
TEST_F(Stress, NoticesANodeThatWaitsForLostBookies) {
    const sim::ScopedMutant mutant{"cluster.bookies_not_probed"};
    EXPECT_FALSE(writes_soon_after_a_node_loses_its_bookies());
}

TEST_F(Stress, BookiesThatAreSilentForAllFenceNobody) { EXPECT_EQ(silence_all_bookies(), 0u); }
TEST_F(Stress, NoticesAClaimByANodeThatIsNoBetterOff) {
    const sim::ScopedMutant mutant{"cluster.claims_without_bookies"};
    EXPECT_GT(silence_all_bookies(), 0u);
}

TEST_F(Stress, AContainerThatHaltsOnOneNodeMovesToAnother) {
    EXPECT_TRUE(writes_after_halts_on({1}));
    // Rebalancing offers containers to node 1 again, and each must come back.
    for (int round = 0; round < 5; ++round) {
        world_.run_for(30s);
        ASSERT_TRUE(writes_within(2s));
    }
}
TEST_F(Stress, NoticesAHaltedContainerThatStays) {
    const sim::ScopedMutant mutant{"cluster.halted_container_stays"};
    EXPECT_FALSE(writes_after_halts_on({1}));
}

TEST_F(Stress, AContainerThatHaltsEverywhereComesToRest) {
    EXPECT_FALSE(writes_after_halts_on({1, 2}));
    world_.run_for(2min + 30s);
    const std::vector<cluster::NodeId> resting = nodes_->state().map.assigned;
    EXPECT_FALSE(within(5min, [&] { return nodes_->state().map.assigned != resting; }));
    for (const auto& [id, member] : nodes_->state().members) EXPECT_TRUE(member.containers.unservable.empty());
    EXPECT_THAT(nodes_->health(1) + nodes_->health(2), ::testing::HasSubstr("is halted"));
    for (const std::uint32_t node : {1, 2}) nodes_->garble_storage(node, false);
    EXPECT_TRUE(writes_within(6min));
}

TEST_F(Stress, AnIdleCacheGivesItsMemoryBackAndABusyOneDoesNot) {
    start({.containers = 3, .tiering_window_bytes = 256 * 1024});
    const auto cached = [] {
        const std::string all = telemetry::render();
        const std::string name = "\nmillrace_segmentstore_cache_bytes ";
        return std::stod(all.substr(all.find(name) + name.size()));
    };
    for (int round = 0; round < 13; ++round) {
        ASSERT_TRUE(writes_within(1s, 40'000));
        world_.run_for(10s);
        if (round >= 6) ASSERT_GT(cached(), 2 << 20);
    }
    EXPECT_TRUE(within(8min, [&, next = world_.now()]() mutable {
        if (world_.now() < next) return false;
        next += 10s;
        return cached() <= 3 * (512 << 10);
    }));
}

TEST_F(Stress, CreatesWhoseRepliesAreLostSucceed) {
    start();
    const StreamConfig config{.min_segments = 2, .retention = {.by = RetentionPolicy::By::kBytes, .least = 1000}};
    EXPECT_TRUE(
        creates_despite_lost_reply("fresh", [&](auto& controller) { return controller.create_scope("fresh"); }));
    EXPECT_TRUE(creates_despite_lost_reply(
        "river", [&](auto& controller) { return controller.create_stream({"s", "river"}, config); }));
}

}  // namespace
}  // namespace millrace::testing
