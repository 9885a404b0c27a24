// SPDX-License-Identifier: Apache-2.0
#include "common/cluster/eviction.h"

#include <algorithm>
#include <map>
#include <string_view>
#include <tuple>

#include "common/runtime/mutant.h"

namespace millrace::cluster {

WatchRing::WatchRing(const ClusterState& state) {
    std::map<std::string_view, std::set<NodeId>> zones;
    for (const auto& [id, member] : state.members) {
        zones[MR_MUTANT("cluster.watchers_ignore_zones") ? std::string_view{} : member.report.zone].insert(id);
    }
    // An evicted node leaves a gap. If its zone closed up, the zone's other dead nodes would get new watchers after
    // each eviction, and those would have to time out again.
    for (const auto& [id, registration] : state.map.evicted) {
        if (state.member(id) == nullptr && !MR_MUTANT("cluster.ring_closes_up")) zones[state.zone_of(id)].insert(id);
    }
    // A zone of N nodes divides the ring into N equal arcs, and puts a node in the middle of each.
    constexpr std::uint64_t kRingLength = 1ull << 32;
    std::set<std::tuple<std::uint64_t, std::string_view, NodeId>> places;
    for (const auto& [zone, nodes] : zones) {
        std::size_t rank = 0;
        for (const NodeId node : nodes) {
            if (state.member(node) != nullptr)
                places.emplace(kRingLength * (2 * rank + 1) / (2 * nodes.size()), zone, node);
            ++rank;
        }
    }
    for (const auto& [place, zone, node] : places) nodes_.push_back(node);
}

std::vector<NodeId> WatchRing::neighbours(NodeId node, std::size_t step) const {
    std::vector<NodeId> found;
    const auto at = static_cast<std::size_t>(std::ranges::find(nodes_, node) - nodes_.begin());
    if (at == nodes_.size()) return found;
    for (std::size_t distance = 1; distance < nodes_.size() && distance <= kWatchersMax; ++distance) {
        found.push_back(nodes_[(at + distance * step) % nodes_.size()]);
    }
    return found;
}

std::set<NodeId> condemned(const ClusterState& state, const WatchRing& ring, NodeId evictor) {
    std::set<NodeId> nodes;
    for (const NodeId node : ring.watched_by(evictor)) {
        const Member* const target = state.member(node);
        if (target == nullptr) continue;
        const auto suspects_it = [&](NodeId watcher) {
            const Member* const member = state.member(watcher);
            return member != nullptr && member->suspects.contains(target->stat.created);
        };
        if (!suspects_it(evictor)) continue;
        const std::vector<NodeId> watchers = ring.watchers_of(node);
        const auto votes = static_cast<std::size_t>(std::ranges::count_if(watchers, suspects_it));
        if (2 * votes > watchers.size() || MR_MUTANT("cluster.one_watcher_evicts")) nodes.insert(node);
    }
    return nodes;
}

bool is_majority(const ClusterState& state, std::size_t nodes) {
    return 2 * nodes > state.members.size() || MR_MUTANT("cluster.minority_evicts");
}

std::vector<metadata::Operation> write_map(const ClusterState& state, NodeId writer, const ContainerMap& map) {
    std::vector<metadata::Operation> operations;
    // An evicted node keeps its session, so the session alone does not stop it.
    if (!MR_MUTANT("cluster.evicted_node_writes_map"))
        operations.emplace_back(metadata::Check{registration_path(writer)});
    operations.emplace_back(metadata::Set{std::string{kMapPath}, encode(map), state.map_version});
    return operations;
}

std::vector<metadata::Operation> evict(const ClusterState& state, NodeId evictor, const std::set<NodeId>& nodes) {
    ContainerMap map = state.map;
    for (const NodeId node : nodes) map.evicted[node] = state.members.at(node).stat.created;
    std::vector<metadata::Operation> operations = write_map(state, evictor, map);
    for (const NodeId node : nodes) {
        operations.emplace_back(metadata::Remove{registration_path(node), state.members.at(node).stat.version});
    }
    return operations;
}

void drop_old_evictions(const ClusterState& state, ContainerMap& map) {
    std::erase_if(map.evicted, [&](const auto& eviction) {
        // A view can show the mark before it shows that the marked registration is gone.
        const Member* const member = state.member(eviction.first);
        return member != nullptr ? member->stat.created != eviction.second : !map.known.contains(eviction.first);
    });
}

}  // namespace millrace::cluster
