// SPDX-License-Identifier: Apache-2.0
#include "common/cluster/eviction.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <string>

#include "common/cluster/levels.h"
#include "common/runtime/mutant.h"

namespace millrace::cluster {
namespace {

// Node N lies in the zone that letter N names, and its registration is change 100 + N.
ClusterState cluster_in_zones(const std::string& zones) {
    ClusterState state;
    state.settings.level = kOldestLevel;
    for (NodeId id = 1; id <= zones.size(); ++id) {
        Member& member = state.members[id];
        member.id = id;
        member.report.zone = zones.substr(id - 1, 1);
        member.stat.created = metadata::ChangeId{100 + id};
    }
    return state;
}

void add_suspicion(ClusterState& state, NodeId watcher, NodeId node) {
    state.members.at(watcher).suspects.insert(state.members.at(node).stat.created);
}

// Whether the first suspicions of the other zones are enough to evict every node of zone "a", one after the other.
bool notices_loss_of_zone(const std::string& zones) {
    ClusterState state = cluster_in_zones(zones);
    const WatchRing ring{state};
    std::set<NodeId> lost;
    for (const auto& [id, member] : state.members) {
        if (member.report.zone == "a") lost.insert(id);
    }
    for (const NodeId node : lost) {
        for (const NodeId watcher : ring.watchers_of(node)) {
            if (!lost.contains(watcher)) add_suspicion(state, watcher, node);
        }
    }
    for (const NodeId node : lost) {
        const WatchRing rest{state};
        const auto condemns_it = [&](NodeId watcher) { return condemned(state, rest, watcher).contains(node); };
        if (std::ranges::none_of(rest.watchers_of(node), condemns_it)) return false;
        state.map.evicted[node] = state.members.at(node).stat.created;
        state.map.zones[node] = "a";
        state.members.erase(node);
    }
    return true;
}

TEST(Eviction, EachNodeWatchesFewPeersAndHasAsManyWatchers) {
    for (const std::size_t size : {1, 2, 3, 6, 7, 100}) {
        const ClusterState state = cluster_in_zones(std::string(size - 1, 'a') + "b");
        const WatchRing ring{state};
        for (const auto& [id, member] : state.members) {
            const std::vector<NodeId> watchers = ring.watchers_of(id);
            EXPECT_EQ(std::set(watchers.begin(), watchers.end()).size(), std::min(size - 1, kWatchersMax));
            EXPECT_EQ(ring.watched_by(id).size(), watchers.size());
            EXPECT_THAT(watchers, ::testing::Not(::testing::Contains(id)));
            for (const NodeId watcher : watchers) EXPECT_THAT(ring.watched_by(watcher), ::testing::Contains(id));
        }
        EXPECT_TRUE(ring.watched_by(999).empty());
    }
}

TEST(Eviction, TheOtherZonesNoticeTheLossOfAWholeZone) {
    for (std::size_t size = 1; size <= 33; ++size) {
        for (const std::size_t others : {size, size + 1, 2 * size}) {
            const std::string zones = std::string(size, 'a') + std::string(others, 'b') + std::string(size, 'c');
            EXPECT_TRUE(notices_loss_of_zone(zones)) << zones;
        }
    }
    Mutant mistake{"cluster.watchers_ignore_zones"};
    planted_mutant = &mistake;
    EXPECT_FALSE(notices_loss_of_zone("aaaabbbbcccc"));
    Mutant other_mistake{"cluster.ring_closes_up"};
    planted_mutant = &other_mistake;
    EXPECT_FALSE(notices_loss_of_zone(std::string(33, 'a') + std::string(33, 'b') + std::string(33, 'c')));
    planted_mutant = nullptr;
}

TEST(Eviction, NeedsMostWatchersAndTheEvictorsOwnSuspicion) {
    ClusterState state = cluster_in_zones("aaaaa");
    const WatchRing ring{state};
    add_suspicion(state, 1, 5);
    add_suspicion(state, 2, 5);
    EXPECT_TRUE(condemned(state, ring, 1).empty());
    add_suspicion(state, 3, 5);
    EXPECT_EQ(condemned(state, ring, 1), std::set<NodeId>{5});
    EXPECT_TRUE(condemned(state, ring, 4).empty());
    // The suspicions concern the process before this one.
    state.members[5].stat.created = metadata::ChangeId{200};
    EXPECT_TRUE(condemned(state, ring, 1).empty());
}

TEST(Eviction, HalfOfTheClusterIsNoMajority) {
    EXPECT_FALSE(is_majority(cluster_in_zones("aa"), 1));
    EXPECT_FALSE(is_majority(cluster_in_zones("aaaa"), 2));
    EXPECT_TRUE(is_majority(cluster_in_zones("aaa"), 2));
}

TEST(Eviction, AMarkLastsUntilItsNodeRegistersAgainOrIsForgotten) {
    const ClusterState state = cluster_in_zones("aa");
    ContainerMap map{.assigned = {3}, .known = {{1, {}}, {2, {}}, {3, {}}}};
    map.evicted.emplace(1, 101);
    map.evicted.emplace(2, 50);
    map.evicted.emplace(3, 60);
    map.evicted.emplace(4, 70);
    EXPECT_EQ(decode_map(encode(map), 1).value().evicted, map.evicted);
    drop_old_evictions(state, map);
    EXPECT_THAT(map.evicted, ::testing::ElementsAre(::testing::Key(1u), ::testing::Key(3u)));
}

}  // namespace
}  // namespace millrace::cluster
