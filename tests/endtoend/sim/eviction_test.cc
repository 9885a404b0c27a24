// SPDX-License-Identifier: Apache-2.0
//
// Evictions in a simulated cluster whose sessions never end, so that nothing else can fail over. Each rule has a
// planted mistake that its scenario must notice. Times are simulated.
#include "common/cluster/eviction.h"

#include <gtest/gtest.h>

#include "common/sim/probes.h"
#include "proto/controller/controller.pb.h"
#include "proto/records/cluster.pb.h"
#include "tests/endtoend/sim/nodes_fixture.h"
#include "tests/sim/scoped_mutant.h"

namespace millrace::testing {
namespace {

using namespace std::chrono_literals;

class Eviction : public NodesFixture {
protected:
    void start(std::uint32_t nodes = 3, SimNodes::Options options = {}) {
        if (options.machines.size() != nodes) options.machines.resize(nodes);
        start_with({.min_segments = kSegments}, std::move(options), nodes);
        nodes_->keep_sessions();
        ASSERT_TRUE(writes_within(1s));
    }
    void start_built_in(std::uint32_t nodes = 3) { start(nodes, {.log = cluster::LogKind::kBuiltIn}); }

    std::uint64_t evictions() const { return sim::probe_count("cluster.node_evicted") - evictions_before_; }
    bool is_evicted(cluster::NodeId node) const { return nodes_->state().map.evicted.contains(node); }
    static std::string host(std::uint32_t node) { return "node" + std::to_string(node); }
    void split(const std::vector<std::uint32_t>& these, const std::vector<std::uint32_t>& those) {
        for (const std::uint32_t one : these) {
            for (const std::uint32_t other : those) world_.network().partition(host(one), host(other));
        }
    }

    // A kernel ends all connections of a killed process at once. The simulator leaves one in four silent.
    void kill_with_resets(std::uint32_t node) {
        for (const char* other : {"client", "node1", "node2", "node3"}) world_.network().cut(host(node), other);
        nodes_->kill(node);
    }

    // Each scenario returns the number of evictions.
    std::uint64_t pause_briefly() {
        start();
        for (std::uint32_t round = 0; round < 12; ++round) {
            nodes_->machine(1 + round % 3).pause();
            world_.run_for(1600ms);
            nodes_->machine(1 + round % 3).resume();
            world_.run_for(round * 70ms + 200ms);
        }
        return evictions();
    }
    std::uint64_t cut_one_link_one_way() {
        start();
        world_.network().partition_one_way(host(1), host(2));
        world_.run_for(20s);
        return evictions();
    }
    // Three of the five watchers of node 7 lie in the minority, and only the minority reaches ZooKeeper.
    std::uint64_t cut_off_a_minority() {
        start(7, {.containers = 7});
        for (const std::uint32_t node : {4, 5, 6, 7}) nodes_->cut_from_zookeeper(node, 10s);
        split({1, 2, 3}, {4, 5, 6, 7});
        world_.run_for(8s);
        return evictions();
    }
    std::uint64_t flap() {
        start(3, {.rebalance_after = 5s});
        for (int round = 0; round < 6; ++round) {
            split({3}, {1, 2});
            world_.run_for(6s);
            world_.network().heal_all();
            world_.run_for(12s);
        }
        return evictions();
    }

    // The ledgers still lack the bookie of node 3, so they need that of node 1.
    void silence_a_node_after_another_has_returned() {
        start_built_in();
        kill_with_resets(3);
        world_.run_for(12s);
        nodes_->start(3);
        world_.run_for(3s);
        EXPECT_TRUE(writes_within(100ms));
        nodes_->machine(1).pause();
    }

    // The leader has read the map after its eviction, but has not seen its registration go.
    Result<metadata::ChangeId> write_as_evicted_leader() {
        start();
        nodes_->machine(1).pause();
        cluster::ClusterState state = nodes_->state();
        EXPECT_TRUE(within(3s, [this] { return is_evicted(1); }));
        world_.run_for(5s);
        metadata::MetadataStore& session = nodes_->zookeeper();
        state.map_version = world_.run([&] { return session.get(std::string{cluster::kMapPath}); })->stat.version;
        return world_.run([&] { return session.multi(cluster::write_map(state, 1, state.map)); });
    }

    const std::uint64_t evictions_before_ = sim::probe_count("cluster.node_evicted");
};

TEST_F(Eviction, AKilledNodeCostsLessThanTwoSeconds) {
    start_built_in();
    for (const cluster::NodeId victim : {1, 3}) {
        kill_with_resets(victim);
        EXPECT_TRUE(writes_within(1500ms));
        EXPECT_TRUE(is_evicted(victim));
        nodes_->start(victim);
        ASSERT_TRUE(within(70s, [&] { return nodes_->at_rest() && !is_evicted(victim); }));
        EXPECT_EQ(nodes_->state().member(victim)->wrong_evictions, 0u);
    }
}

TEST_F(Eviction, ASilentLeaderCostsLessThanFourSecondsAndReturnsAsAFollower) {
    start_built_in();
    nodes_->machine(1).pause();
    EXPECT_TRUE(writes_within(3500ms));
    nodes_->machine(1).resume();
    world_.run_for(5s);
    EXPECT_EQ(nodes_->state().leader(), 2u);
    EXPECT_EQ(nodes_->state().member(1)->wrong_evictions, 1u);
    EXPECT_TRUE(nodes_->state().member(1)->containers.serving.empty());
    EXPECT_TRUE(writes_within(100ms));
    EXPECT_EQ(evictions(), 1u);
}

TEST_F(Eviction, ASilentNodeCostsLessThanFourSecondsAlsoWhileLedgersLackACopy) {
    silence_a_node_after_another_has_returned();
    EXPECT_TRUE(writes_within(4s));
}
TEST_F(Eviction, NoticesALogThatWaitsForAnEvictedBookie) {
    const sim::ScopedMutant mutant{"ledger.stall_waits_for_timeouts"};
    silence_a_node_after_another_has_returned();
    EXPECT_FALSE(writes_within(8s));
}

TEST_F(Eviction, ANodeThatRestartsSoonGetsItsOwnContainersBackUnlessItKeepsCrashing) {
    start_built_in();
    const std::vector<cluster::NodeId> before = nodes_->state().map.assigned;
    for (int crash = 1; crash <= 3; ++crash) {
        kill_with_resets(1);
        ASSERT_TRUE(writes_within(1500ms));
        ASSERT_NE(nodes_->state().map.assigned, before);
        nodes_->start(1);
        world_.run_for(5s);
        EXPECT_EQ(nodes_->state().map.assigned == before, crash < 3);
        EXPECT_TRUE(writes_within(100ms));
    }
}

TEST_F(Eviction, AMajorityEvictsSeveralNodesAtOnce) {
    start(5);
    nodes_->machine(1).pause();
    nodes_->machine(2).pause();
    EXPECT_TRUE(writes_within(3500ms));
    EXPECT_TRUE(is_evicted(1) && is_evicted(2));
}

TEST_F(Eviction, NodesWithOneRoleWatchEachOther) {
    start(3, {.machines = {{.store = false}, {.store = false}, {.controller = false}}});
    nodes_->kill(1);
    EXPECT_TRUE(within(5s, [this] { return nodes_->state().leader() == 2; }));
}

TEST_F(Eviction, SparesNodesThatPauseBriefly) { EXPECT_EQ(pause_briefly(), 0u); }
TEST_F(Eviction, NoticesAHastySuspicion) {
    const sim::ScopedMutant mutant{"cluster.one_miss_suspects"};
    EXPECT_GT(pause_briefly(), 0u);
}

TEST_F(Eviction, SparesBothEndsOfABrokenLink) { EXPECT_EQ(cut_one_link_one_way(), 0u); }
TEST_F(Eviction, NoticesAnEvictionByOneWatcher) {
    const sim::ScopedMutant mutant{"cluster.one_watcher_evicts"};
    EXPECT_GT(cut_one_link_one_way(), 0u);
}

TEST_F(Eviction, AMinorityEvictsNobody) {
    const std::uint64_t refusals = sim::probe_count("cluster.minority_evicts_nobody");
    EXPECT_EQ(cut_off_a_minority(), 0u);
    EXPECT_GT(sim::probe_count("cluster.minority_evicts_nobody"), refusals);
    // Once the majority has ZooKeeper again, only the minority suffers.
    world_.run_for(20s);
    EXPECT_GT(nodes_->state().member(3)->wrong_evictions, 0u);
    for (const cluster::NodeId node : {4, 5, 6, 7}) EXPECT_EQ(nodes_->state().member(node)->wrong_evictions, 0u);
}
TEST_F(Eviction, NoticesAnEvictionByAMinority) {
    const sim::ScopedMutant mutant{"cluster.minority_evicts"};
    EXPECT_GT(cut_off_a_minority(), 0u);
}

TEST_F(Eviction, AFlappingLinkStopsMovingContainers) {
    EXPECT_LE(flap(), 2u);
    // The node gets no containers until its link has worked for a whole probation.
    EXPECT_EQ(std::ranges::count(nodes_->state().map.assigned, 3u), 0);
    EXPECT_TRUE(within(10s, [this] { return nodes_->at_rest(); }));
    EXPECT_TRUE(writes_within(1s));
}
TEST_F(Eviction, NoticesContainersThatCircle) {
    const sim::ScopedMutant mutant{"cluster.patience_stays"};
    EXPECT_GE(flap(), 6u);
}

TEST_F(Eviction, AnEvictedLeaderCannotWriteTheMap) {
    EXPECT_TRUE(write_as_evicted_leader().error().is(ErrorCode::kNotFound));
}
TEST_F(Eviction, NoticesAMapFromAnEvictedLeader) {
    const sim::ScopedMutant mutant{"cluster.evicted_node_writes_map"};
    EXPECT_TRUE(write_as_evicted_leader().ok());
}

TEST_F(Eviction, PravegasJavaClientBeginsTransactionsAfterASessionOrWhenTheNodeIsBack) {
    namespace v1 = io::pravega::controller::stream::api::grpc::v1;
    start();
    server::TransactionHold hold{world_.clock(), const_cast<cluster::View&>(nodes_->node(1)->view()), 10s};
    v1::CreateTxnRequest create;
    create.mutable_streaminfo()->set_scope(stream_.scope);
    create.mutable_streaminfo()->set_stream(stream_.stream);
    const auto call_by = [&](std::string agent) {
        return rpc::Request{"", create.SerializeAsString(), {{"user-agent", std::move(agent)}}, ""};
    };
    // Begins a transaction on a stream whose only segment lay on this node. The result says whether it has begun.
    std::vector<cluster::NodeId> assigned = nodes_->state().map.assigned;
    const auto begin_on = [&](cluster::NodeId node) {
        SegmentId segment;
        while (assigned[container_of(segment_name(stream_, segment), 6).number()] != node) ++segment.value;
        const auto begun = std::make_shared<bool>(false);
        world_.spawn([&, segment, begun]() -> Task<void> {
            v1::SegmentRanges ranges;
            ranges.add_segmentranges()->mutable_segmentid()->set_segmentid(segment.value);
            const rpc::Handler look_up = [&](rpc::Request call) -> Task<Result<std::string>> {
                if (!call.method.ends_with("/getURI")) co_return ranges.SerializeAsString();
                v1::SegmentId asked;
                EXPECT_TRUE(asked.ParseFromString(call.body));
                MR_CO_TRY_VOID(co_await client_->controller.segment_endpoint(stream_, SegmentId{asked.segmentid()}));
                co_return std::string{};
            };
            co_await hold.wait(look_up, call_by("grpc-java-netty/1.47.0"));
            *begun = true;
        });
        return [&hold, begun] { return hold.follow(), *begun; };
    };
    hold.follow();
    EXPECT_TRUE(hold.concerns(call_by("grpc-java-netty/1.47.0")));
    EXPECT_FALSE(hold.concerns(call_by("millrace grpc-java-netty/1.47.0")));
    for (const cluster::NodeId victim : {3, 2}) {
        kill_with_resets(victim);
        // A busy writer begins its next transaction before anybody suspects the node.
        const auto early_has_begun = begin_on(victim);
        ASSERT_TRUE(within(2s, [&] { return hold.follow(), is_evicted(victim); }));
        EXPECT_TRUE(within(10ms, begin_on(1)));
        const auto has_begun = begin_on(victim);
        EXPECT_FALSE(within(victim == 3 ? 9500ms : 2000ms, [&] { return early_has_begun() || has_begun(); }));
        if (victim == 2) nodes_->start(2);
        EXPECT_TRUE(within(1s, [&] { return early_has_begun() && has_begun(); }));
        nodes_->start(victim);
        ASSERT_TRUE(within(2s, [&] { return !is_evicted(victim); }));
    }
}

}  // namespace
}  // namespace millrace::testing
