// SPDX-License-Identifier: Apache-2.0
//
// Sends heartbeats to the few nodes that this one watches, and evicts those that most of their watchers suspect
// (docs/internals/decisions/failover.md#eviction).
// Thread rule: one executor. Lifetime: close() must have completed before destruction; the arguments outlive it.
#pragma once

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "common/cluster/eviction.h"
#include "common/cluster/view.h"
#include "common/rpc/rpc.h"
#include "server/node/node_metrics.h"

namespace millrace::server {

class PeerWatch {
public:
    static constexpr std::chrono::milliseconds kHeartbeatEvery{500};
    // A peer is suspect after two heartbeats in a row that time out, or after four that fail sooner. Counting attempts
    // instead of time means that a pause of this process costs a peer only one of them.
    static constexpr std::chrono::milliseconds kAnswerTime{1000};
    static constexpr std::chrono::milliseconds kRetryPause{100};
    static constexpr int kMissesMax = 4;  // a heartbeat that times out counts twice

    PeerWatch(Runtime runtime, metadata::KeptSessions& sessions, rpc::Rpc& rpc, cluster::View& view,
              cluster::NodeId node, std::function<std::string()> node_token);

    // Call this after every change of the view. Returns the suspects, for this node's registration.
    std::set<metadata::ChangeId> follow();

    // Ends the heartbeats. A running eviction ends with the session.
    void stop();
    Task<void> close();

private:
    class Peer;
    using PeerPtr = std::shared_ptr<Peer>;

    void choose_peers();
    void drop(PeerPtr peer);
    Task<void> watch(PeerPtr peer);
    std::set<cluster::NodeId> condemned() const;
    Task<void> evict_condemned();
    Task<bool> reaches_majority(std::set<cluster::NodeId> without);

    const Runtime runtime_;
    metadata::KeptSessions& sessions_;
    rpc::Rpc& rpc_;
    cluster::View& view_;
    const cluster::NodeId node_;
    const std::function<std::string()> node_token_;  // null without security
    NodeMetrics metrics_;
    // The ring and the peers follow from these two.
    std::vector<metadata::ChangeId> registrations_;
    std::map<cluster::NodeId, metadata::ChangeId> evicted_;
    cluster::WatchRing ring_;
    std::map<metadata::ChangeId, PeerPtr> peers_;  // by registration
    bool evicting_ = false;
    bool stopped_ = false;
    Gate gate_;
};

}  // namespace millrace::server
