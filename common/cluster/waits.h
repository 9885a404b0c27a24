// SPDX-License-Identifier: Apache-2.0
//
// The conditions that commands wait for. Each function returns what is still missing, as sentences; none means that
// the condition holds. Pure; any thread.
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "common/cluster/status.h"

namespace millrace::cluster {

using Obstacles = std::vector<std::string>;

// The cluster is healthy when it can lose any one node.
Obstacles health_obstacles(const Status& status);
// Every node has reported after this roll call.
Obstacles roll_call_obstacles(const Status& status, std::uint64_t roll_call);
// Every running node has finished or skipped this request. A status that does not know the request, such as that of a
// restarted standalone server, has no obstacles either.
Obstacles chore_obstacles(const Status& status, Chore chore, std::uint64_t request);
Obstacles move_obstacles(const Status& status, ContainerId container, NodeId node);
// The node has no container, and its bookie is empty if other bookies can replace it.
Obstacles drain_obstacles(const Status& status, NodeId node);
// Empty once every container is served.
Obstacles serving_obstacles(const Status& status);

// Adds up what several requests for a chore have covered. One request misses a container that moves meanwhile, and a
// node that restarts.
class ChoreTally {
public:
    explicit ChoreTally(Chore chore) : chore_{chore} {}

    Chore chore() const { return chore_; }
    // Counts the reports on this request or a later one. Returns what is still missing: containers, or for kSweep
    // running nodes.
    Obstacles add(const Status& status, std::uint64_t request);
    // Names what the nodes had to leave behind, and for kSweep the nodes that are gone.
    Obstacles left_behind(const Status& status) const;
    // The unknown objects that a check has named, and how many more it has found.
    const std::set<ObjectNumbers>& unknown() const { return unknown_; }
    std::uint64_t more_unknown() const { return more_unknown_; }
    const std::set<std::string>& losses() const { return losses_; }

private:
    const Chore chore_;
    std::set<ContainerId> containers_;
    std::set<NodeId> nodes_;
    std::set<std::string> left_;
    std::set<std::string> losses_;
    std::set<ObjectNumbers> unknown_;
    std::uint64_t more_unknown_ = 0;
};

}  // namespace millrace::cluster
