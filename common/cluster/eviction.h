// SPDX-License-Identifier: Apache-2.0
//
// The rules by which nodes evict a dead peer without waiting for its session
// (docs/internals/decisions/failover.md#eviction). Pure; any thread.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <set>
#include <vector>

#include "common/cluster/state.h"

namespace millrace::cluster {

// Each node has this many watchers, and watches as many. Three of five still agree if two die with their target.
inline constexpr std::size_t kWatchersMax = 5;
// After this many wrong evictions only the end of its session removes a node that has no containers.
inline constexpr std::uint32_t kWrongEvictionsMax = 3;
// A node forgets one wrong eviction in this time.
inline constexpr std::chrono::hours kForgiveAfter{1};

// The order in which nodes watch each other: a node's watchers follow it. Each zone is spread evenly over the ring, so
// most watchers lie in other zones.
class WatchRing {
public:
    WatchRing() = default;
    explicit WatchRing(const ClusterState& state);

    std::vector<NodeId> watchers_of(NodeId node) const { return neighbours(node, 1); }
    std::vector<NodeId> watched_by(NodeId node) const { return neighbours(node, nodes_.size() - 1); }

private:
    std::vector<NodeId> neighbours(NodeId node, std::size_t step) const;

    std::vector<NodeId> nodes_;
};

// The nodes that `evictor` suspects together with most of their watchers.
std::set<NodeId> condemned(const ClusterState& state, const WatchRing& ring, NodeId evictor);

// Whether this many nodes are a majority of the cluster.
bool is_majority(const ClusterState& state, std::size_t nodes);

// A multi that writes the map. It fails if the map has changed, or if `writer` has been evicted.
std::vector<metadata::Operation> write_map(const ClusterState& state, NodeId writer, const ContainerMap& map);

// A multi that removes the registrations of `nodes`, and marks them in the map. REQUIRES: they are members.
std::vector<metadata::Operation> evict(const ClusterState& state, NodeId evictor, const std::set<NodeId>& nodes);

// Drops the marks of nodes that have registered again, or that the map has forgotten.
void drop_old_evictions(const ClusterState& state, ContainerMap& map);

}  // namespace millrace::cluster
