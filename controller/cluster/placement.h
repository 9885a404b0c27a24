// SPDX-License-Identifier: Apache-2.0
//
// Decides which node should serve each container (docs/internals/decisions/failover.md#placement). Pure; any thread.
#pragma once

#include <cstddef>
#include <set>

#include "common/cluster/state.h"

namespace millrace::controller {

// Rebalancing starts no further move while this many containers are not in their place.
inline constexpr std::size_t kMovesAtOnce = 4;
// The map remembers this many nodes that are gone.
inline constexpr std::size_t kGoneNodesMax = 64;

// The leader's judgements that depend on time.
struct NodeVerdicts {
    std::set<cluster::NodeId> gone;        // missing so long that their containers move
    std::set<cluster::NodeId> stable;      // registered for so long that rebalancing gives them containers
    std::set<cluster::NodeId> crashing{};  // nodes that keep restarting, too fast to count as gone
};

// Whether a store may get containers that are served elsewhere.
bool takes_more_containers(const cluster::ClusterState& state, const NodeVerdicts& verdicts,
                           const cluster::Member& store);

// The next map. It equals the present one when nothing should move.
cluster::ContainerMap place_containers(const cluster::ClusterState& state, const NodeVerdicts& verdicts);

}  // namespace millrace::controller
