// SPDX-License-Identifier: Apache-2.0
//
// The conditions that commands wait for. Each function returns what is still missing, as sentences; none means that
// the condition holds. Pure; any thread.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "common/cluster/status.h"

namespace millrace::cluster {

using Obstacles = std::vector<std::string>;

// The cluster is healthy when it can lose any one node.
Obstacles health_obstacles(const Status& status);
// Every node has reported after this roll call. Nodes of level 1 never answer one, and do not count.
Obstacles roll_call_obstacles(const Status& status, std::uint64_t roll_call);
Obstacles move_obstacles(const Status& status, ContainerId container, NodeId node);
// The node has no container, and its bookie is empty if other bookies can replace it.
Obstacles drain_obstacles(const Status& status, NodeId node);
// Empty once every container is served.
Obstacles serving_obstacles(const Status& status);

}  // namespace millrace::cluster
