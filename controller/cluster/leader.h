// SPDX-License-Identifier: Apache-2.0
//
// The work that only one controller of a cluster does: it places containers and finishes the workflows of dead
// controllers. Each write of the map checks the leader's registration, so ZooKeeper refuses those of a deposed leader.
// Its term ends with that registration. ClusterShare decides which controller runs retention and writes watermarks.
// Thread rule: one executor. Lifetime: close() must have completed before destruction; the arguments outlive it.
#pragma once

#include <chrono>
#include <functional>
#include <set>

#include "common/cluster/view.h"
#include "controller/cluster/load_balancer.h"
#include "controller/cluster/node_timers.h"
#include "controller/cluster/quick_returns.h"

namespace millrace::controller {

class Leader {
public:
    // The leader also looks for unfinished workflows when no controller has died: a call that gave up can leave one.
    static constexpr std::chrono::minutes kAdoptEvery{1};

    struct Duties {
        std::function<void()> elected;  // at most once
        std::function<Task<Result<void>>()> adopt_workflows;
    };

    // Stands for election, as `node`.
    Leader(Runtime runtime, cluster::View& view, metadata::MetadataStore& session, cluster::NodeId node,
           FailoverTimes times, Duties duties);

    void report(const cluster::LoadReport& report) { balancer_.note(report, runtime_.clock.now()); }

    Task<void> close();

private:
    bool leads() const;
    Task<void> place();
    Task<void> balance_load(NodeVerdicts verdicts);
    Task<void> write(cluster::ContainerMap map);
    Task<void> adopt();
    std::set<metadata::ChangeId> controller_registrations() const;

    const Runtime runtime_;
    cluster::View& view_;
    metadata::MetadataStore& session_;
    const cluster::NodeId node_;
    const Duties duties_;
    NodeTimers timers_;
    QuickReturns quick_returns_;
    const bool balances_load_;
    LoadBalancer balancer_{view_.state().containers()};
    Gate gate_;
};

}  // namespace millrace::controller
