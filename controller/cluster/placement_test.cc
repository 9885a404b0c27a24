// SPDX-License-Identifier: Apache-2.0
#include "controller/cluster/placement.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>

#include "common/cluster/levels.h"
#include "common/runtime/random.h"
#include "controller/cluster/node_timers.h"
#include "tests/sim/scoped_mutant.h"

namespace millrace::controller {
namespace {

using namespace std::chrono_literals;
using cluster::NodeId;
using ::testing::ElementsAre;
using ::testing::IsEmpty;

// Each of the nodes serves what the map assigns to it.
cluster::ClusterState cluster_of(const std::set<NodeId>& nodes, std::vector<NodeId> assigned) {
    cluster::ClusterState state;
    for (const NodeId id : nodes) {
        cluster::Member& member = state.members[id];
        member.id = id;
        member.data = Endpoint{"host" + std::to_string(id), 12345};
        for (std::uint32_t number = 0; number < assigned.size(); ++number) {
            if (assigned[number] == id) member.containers.serving.emplace(number);
        }
    }
    state.map.assigned = std::move(assigned);
    return state;
}

TEST(ContainerPlacement, MovesOnlyTheContainersOfANodeThatIsGone) {
    const cluster::ClusterState state = cluster_of({1, 2}, {1, 1, 2, 3, 3, 3});
    EXPECT_EQ(place_containers(state, {}).assigned, state.map.assigned) << "it may be back in a moment";
    EXPECT_THAT(place_containers(state, {.gone = {3}, .stable = {}}).assigned, ElementsAre(1, 1, 2, 2, 1, 2));
}

TEST(ContainerPlacement, GivesNothingToControllersAndLeavingNodes) {
    cluster::ClusterState state = cluster_of({1, 2, 3}, {0, 1, 2});
    state.members[1].state = cluster::NodeState::kLeaving;
    state.members[2].data.reset();
    EXPECT_THAT(place_containers(state, {.gone = {}, .stable = {1, 2, 3}}).assigned, ElementsAre(3, 3, 3));
    state.members.erase(3);
    EXPECT_EQ(place_containers(state, {}).assigned, state.map.assigned);
}

TEST(ContainerPlacement, MovesAnUnservableContainerUnlessEveryStoreDeclinesIt) {
    cluster::ClusterState state = cluster_of({1, 2}, {1, 2, 2});
    state.members[1].containers.unservable.emplace(0);
    EXPECT_THAT(place_containers(state, {.gone = {}, .stable = {1, 2}}).assigned, ElementsAre(2, 2, 2));
    state.members[2].containers.unservable.emplace(0);
    EXPECT_EQ(place_containers(state, {}).assigned, state.map.assigned);
}

TEST(ContainerPlacement, BalancesWithTheFewestMoves) {
    for (std::uint64_t seed = 1; seed <= 200; ++seed) {
        SeededRandom random{seed};
        std::vector<std::size_t> loads(random.between(1, 7));
        std::vector<NodeId> assigned;
        std::set<NodeId> nodes;
        for (std::size_t& load : loads) {
            nodes.insert(static_cast<NodeId>(nodes.size() + 1));
            load = random.between(0, 12);
            assigned.insert(assigned.end(), load, *nodes.rbegin());
        }
        std::ranges::sort(loads, std::greater{});
        std::size_t needed = 0;
        for (std::size_t i = 0; i < loads.size(); ++i) {
            needed +=
                loads[i] - std::min(loads[i], assigned.size() / loads.size() + (i < assigned.size() % loads.size()));
        }
        std::size_t moves = 0;
        for (std::size_t now = 1; now > 0 && moves <= needed; moves += now) {
            const auto next = place_containers(cluster_of(nodes, assigned), {.gone = {}, .stable = nodes}).assigned;
            now = 0;
            for (std::size_t i = 0; i < next.size(); ++i) now += next[i] != assigned[i];
            EXPECT_LE(now, kMovesAtOnce);
            assigned = next;
        }
        EXPECT_EQ(moves, needed) << "seed " << seed;
    }
}

TEST(ContainerPlacement, ADrainedOrOutdatedStoreIsTheLastResort) {
    for (const bool drained : {true, false}) {
        cluster::ClusterState state = cluster_of({1, 2}, {1, 2, 2});
        state.settings.level = kNewestLevel;
        state.members[1].report.level = state.members[2].report.level = kNewestLevel;
        if (drained) state.map.drained = {1};
        if (!drained) state.members[1].report.level = kNewestLevel - 1;
        EXPECT_THAT(place_containers(state, {.gone = {}, .stable = {1, 2}}).assigned, ElementsAre(2, 2, 2));
        state.members[2].containers.unservable.emplace(0);
        EXPECT_THAT(place_containers(state, {.gone = {}, .stable = {1, 2}}).assigned, ElementsAre(1, 2, 2));
        state.members.erase(2);
        EXPECT_THAT(place_containers(state, {.gone = {2}, .stable = {1}}).assigned, ElementsAre(1, 1, 1));
    }
}

TEST(ContainerPlacement, APinnedContainerReturnsWhenItsNodeIsStable) {
    cluster::ClusterState state = cluster_of({1, 2}, {1, 1});
    state.map.pinned = {{ContainerId{1}, 2}};
    EXPECT_THAT(place_containers(state, {.gone = {}, .stable = {1}}).assigned, ElementsAre(1, 1));
    EXPECT_THAT(place_containers(state, {.gone = {}, .stable = {1, 2}}).assigned, ElementsAre(1, 2));
}

TEST(ContainerPlacement, ComesToRestWithAnyPinsAndDrains) {
    for (std::uint64_t seed = 1; seed <= 500; ++seed) {
        SCOPED_TRACE(seed);
        SeededRandom random{seed};
        const std::set<NodeId> nodes{1, 2, 3, 4, 5};
        const auto any_node = [&] { return static_cast<NodeId>(random.between(1, 6)); };
        cluster::ContainerMap map;
        for (std::uint32_t number = 0; number < 20; ++number) {
            map.assigned.push_back(any_node());
            if (random.one_in(seed % 5 + 1)) map.pinned[ContainerId{number}] = std::min(any_node(), any_node());
        }
        for (std::uint64_t count = random.between(0, 4); count > 0; --count) map.drained.insert(any_node());
        bool is_at_rest = false;
        for (int round = 0; round < 20 && !is_at_rest; ++round) {
            cluster::ClusterState state = cluster_of(nodes, map.assigned);
            state.map = map;
            map = place_containers(state, {.gone = {}, .stable = nodes});
            is_at_rest = map == state.map;
        }
        ASSERT_TRUE(is_at_rest);
        for (std::uint32_t number = 0; number < 20; ++number) {
            const NodeId node = map.assigned[number];
            EXPECT_FALSE(map.drained.contains(node));
            const auto pin = map.pinned.find(ContainerId{number});
            if (pin != map.pinned.end() && !map.drained.contains(pin->second)) {
                EXPECT_EQ(node, pin->second);
                continue;
            }
            for (const NodeId other : nodes) {
                if (map.drained.contains(other)) continue;
                EXPECT_LE(std::ranges::count(map.assigned, node), std::ranges::count(map.assigned, other) + 1);
            }
        }
    }
}

// Consecutive ids share a zone, so the order of ids alone would fill one zone first.
cluster::ClusterState cluster_in_zones(const std::set<NodeId>& nodes, NodeId per_zone, cluster::ContainerMap map) {
    cluster::ClusterState state = cluster_of(nodes, map.assigned);
    state.map = std::move(map);
    state.settings.level = kNewestLevel;
    for (auto& [id, member] : state.members) {
        member.report.zone = std::to_string((id - 1) / per_zone);
        member.stat.created = metadata::ChangeId{id};
    }
    return state;
}

// Returns the difference between the fullest and the emptiest of three zones, once all moves have ended.
std::ptrdiff_t zone_gap_at_rest(NodeId per_zone, std::vector<NodeId> assigned) {
    std::set<NodeId> nodes;
    for (NodeId id = 1; id <= 3 * per_zone; ++id) nodes.insert(id);
    cluster::ContainerMap map{.assigned = std::move(assigned), .known = {}}, before;
    for (int round = 0; round < 100 && map != before; ++round) {
        before = map;
        map = place_containers(cluster_in_zones(nodes, per_zone, map), {.gone = {}, .stable = nodes});
    }
    EXPECT_EQ(map, before);
    std::vector<std::ptrdiff_t> zones(3), counts;
    for (const NodeId id : nodes)
        zones[(id - 1) / per_zone] += counts.emplace_back(std::ranges::count(map.assigned, id));
    EXPECT_LE(std::ranges::max(counts) - std::ranges::min(counts), 1);
    return std::ranges::max(zones) - std::ranges::min(zones);
}

TEST(ContainerPlacement, SpreadsOverZonesFromAnyStart) {
    for (std::uint64_t seed = 1; seed <= 100; ++seed) {
        SeededRandom random{seed};
        const auto per_zone = static_cast<NodeId>(random.between(1, 11));
        std::vector<NodeId> assigned(random.between(1, 40));
        for (NodeId& node : assigned) node = static_cast<NodeId>(random.between(0, per_zone + 1));
        EXPECT_LE(zone_gap_at_rest(per_zone, assigned), 1) << "seed " << seed;
    }
    const sim::ScopedMutant mutant{"cluster.containers_ignore_zones"};
    EXPECT_EQ(zone_gap_at_rest(10, std::vector<NodeId>(16)), 10);
}

TEST(ContainerPlacement, ARestartOrASuspectDrawsNoContainersToItsZone) {
    const std::set<NodeId> nodes{2, 3, 4, 5, 6};
    cluster::ClusterState state = cluster_in_zones(nodes, 3, {.assigned = {1, 4, 5}, .known = {}, .zones = {{1, "0"}}});
    EXPECT_THAT(place_containers(state, {.gone = {}, .stable = nodes}).assigned, ElementsAre(1, 4, 5));
    EXPECT_THAT(place_containers(state, {.gone = {1}, .stable = {}}).assigned, ElementsAre(2, 4, 5));
    state.members[4].suspects = {metadata::ChangeId{2}, metadata::ChangeId{3}};
    EXPECT_THAT(place_containers(state, {.gone = {1}, .stable = nodes}).assigned, ElementsAre(6, 4, 5));
}

TEST(ContainerPlacement, RemembersABoundedNumberOfNodesUntilTheyAreReplaced) {
    cluster::ClusterState state = cluster_of({1}, {1});
    state.map.known = {{2, {"host1", 12345}}, {3, {"host3", 12345}}};
    EXPECT_THAT(place_containers(state, {}).known, ElementsAre(::testing::Key(1), ::testing::Key(3)));
    for (NodeId id = 4; id < 1000; ++id) state.map.known[id] = {"elsewhere", 1};
    EXPECT_EQ(place_containers(state, {}).known.size(), 1 + kGoneNodesMax);
}

TEST(NodeTimersTest, ANodeIsGoneAfterTheGraceIfZooKeeperAnsweredThroughout) {
    NodeTimers timers{{}};
    const cluster::ClusterState state = cluster_of({1, 2}, {1, 2, 3});
    EXPECT_THAT(timers.judge(state, MonotonicTime{0s}, 1h).gone, IsEmpty());
    EXPECT_THAT(timers.judge(state, MonotonicTime{1s}, 9s).gone, IsEmpty());
    EXPECT_THAT(timers.judge(state, MonotonicTime{1s}, 10s).gone, ElementsAre(3));
}

TEST(NodeTimersTest, WaitsAnotherSessionWhenMostNodesAreMissing) {
    NodeTimers timers{{}};
    const cluster::ClusterState state = cluster_of({1}, {1, 2, 3});
    EXPECT_THAT(timers.judge(state, MonotonicTime{0s}, 1h).gone, IsEmpty());
    EXPECT_THAT(timers.judge(state, MonotonicTime{10s}, 1h).gone, IsEmpty());
    EXPECT_THAT(timers.judge(state, MonotonicTime{11s}, 1h).gone, ElementsAre(2, 3));
}

TEST(NodeTimersTest, ANewNodeIsStableAtOnceAndEachRestartBeginsTheWaitAgain) {
    cluster::ClusterState state = cluster_of({1, 2}, {1});
    state.map.known[1] = {};
    NodeTimers timers{{}};
    NodeTimers never{{.rebalance_after = 0s}};
    EXPECT_THAT(timers.judge(state, MonotonicTime{0s}, 1h).stable, ElementsAre(2));
    state.members[1].stat.created = metadata::ChangeId{5};
    EXPECT_THAT(timers.judge(state, MonotonicTime{60s}, 1h).stable, ElementsAre(2));
    EXPECT_THAT(timers.judge(state, MonotonicTime{120s}, 1h).stable, ElementsAre(1, 2));
    for (const auto time : {0h, 24h}) EXPECT_THAT(never.judge(state, MonotonicTime{time}, 1h).stable, ElementsAre(2));
}

}  // namespace
}  // namespace millrace::controller
