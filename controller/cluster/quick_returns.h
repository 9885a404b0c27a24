// SPDX-License-Identifier: Apache-2.0
//
// Gives a node its containers back if it restarts within a session timeout of its eviction. Pravega's Java client
// retries the old address after 11 seconds, and a redirect at that moment would cost it 20 more. Every controller
// follows the evictions, so that a new leader knows them. Pure; one thread.
#pragma once

#include <map>
#include <set>

#include "controller/cluster/node_timers.h"

namespace millrace::controller {

class QuickReturns {
public:
    explicit QuickReturns(FailoverTimes times) : times_{times} {}

    // Call this after every change of the view, and several times a second.
    void follow(const cluster::ClusterState& state, MonotonicTime now);
    // Changes the next map.
    void give_back(const cluster::ClusterState& state, cluster::ContainerMap& next) const;

private:
    struct Evicted {
        metadata::ChangeId registration;
        MonotonicTime at;
        int in_a_row = 0;
        std::set<ContainerId> owed{};
    };

    const FailoverTimes times_;
    metadata::Version map_version_ = metadata::kAnyVersion;
    cluster::ContainerMap map_;  // of that version
    std::map<cluster::NodeId, Evicted> evicted_;
};

}  // namespace millrace::controller
