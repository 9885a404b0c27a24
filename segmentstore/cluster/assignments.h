// SPDX-License-Identifier: Apache-2.0
//
// Opens and closes a store's containers to match the cluster's map, and reports which ones it serves or cannot serve. A
// reassigned container stays open until its new owner serves it, because the takeover may fail.
// Thread rule: one executor. Lifetime: store, logs and view outlive it.
#pragma once

#include <chrono>
#include <set>
#include <vector>

#include "common/cluster/view.h"
#include "common/runtime/backoff.h"
#include "segmentstore/log/ledger/ledger_logs.h"
#include "segmentstore/store/segment_store.h"

namespace millrace::segmentstore {

class Assignments {
public:
    // When a container's log has made no progress for this long, another node should try. The time doubles with each
    // node that has declined the container, because the cause is then probably common to all.
    static constexpr std::chrono::seconds kStuckAfter{10};
    // The node then declines the container for this long, and twice as long each further time.
    static constexpr std::chrono::seconds kDeclineFor{60};
    // A shared file system may show a new object late, which looks like damage. So a halted container opens again
    // after this time, which doubles as well.
    static constexpr std::chrono::seconds kReopenAfter{10};
    // A node declines a container that halts, because the cause may be local. If no other node serves it either, the
    // node keeps it for this long, so that the damage shows in one place and rebalancing continues.
    static constexpr std::chrono::minutes kKeepDamagedFor{30};

    // Conditions that affect the whole store.
    struct Conditions {
        bool leaving = false;
        // False while too few bookies are registered: then no other node would do better.
        bool cluster_has_bookies = true;
        bool lost_bookies = false;        // the cluster has enough, but this node does not reach them
        bool lacks_storage = false;       // the store takes no further containers
        bool lost_storage = false;        // storage has been missing so long that the store gives up its containers
        std::set<ContainerId> awaited{};  // these do not open yet because their owner hands them over
        std::set<ContainerId> fenced{};   // another process has taken over the logs of these
    };

    Assignments(Clock& clock, SegmentStore& store, ledger::LedgerLogs& logs, const cluster::View& view,
                cluster::NodeId node);

    bool is_assigned_here(ContainerId container) const;
    // Call this after every change of the view or of a container, and several times a second.
    cluster::ContainerReport follow(const Conditions& conditions);

private:
    struct History {
        Backoff declines{kDeclineFor, 32 * kDeclineFor};
        MonotonicTime declined_until = MonotonicTime::min();
        Backoff reopens{kReopenAfter, 32 * kReopenAfter};
        MonotonicTime halted_until = MonotonicTime::min();
        MonotonicTime awaited_until = MonotonicTime::min();
        std::optional<MonotonicTime> keeps_damaged_until;  // empty once some node has served the container
    };

    void open_or_close(ContainerId container, const ContainerStatus& status, const Conditions& conditions);
    bool is_stuck(ContainerId container, const ContainerStatus& status) const;
    bool declines(ContainerId container, const ContainerStatus& status, const Conditions& conditions);
    void decline(ContainerId container, std::chrono::nanoseconds duration, const char* reason);

    Clock& clock_;
    SegmentStore& store_;
    ledger::LedgerLogs& logs_;
    const cluster::View& view_;
    const cluster::NodeId node_;
    std::vector<History> history_;  // by container
    // Any waiting before this time was caused by ZooKeeper or the bookies, not by this node.
    MonotonicTime excused_until_;
};

}  // namespace millrace::segmentstore
