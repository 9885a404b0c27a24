// SPDX-License-Identifier: Apache-2.0
//
// Tracks how long each node has been registered or missing, and classifies it as gone, stable or crashing. Every
// controller does this, so that a new leader need not restart the timers. Pure; one thread.
#pragma once

#include <chrono>
#include <map>

#include "common/base/tunable.h"
#include "common/runtime/clock.h"
#include "controller/cluster/placement.h"

namespace millrace::controller {

struct FailoverTimes {
    static constexpr TunableTime kSessionTimeout{
        .initial = std::chrono::seconds{10}, .min = std::chrono::seconds{4}, .max = std::chrono::seconds{40}};
    static constexpr TunableTime kRebalanceAfter{.initial = std::chrono::seconds{60}, .max = std::chrono::hours{24}};

    std::chrono::nanoseconds session_timeout = kSessionTimeout.initial;
    // A node that returns must stay up this long before containers move back to it. 0: they never do.
    std::chrono::nanoseconds rebalance_after = kRebalanceAfter.initial;
};

class NodeTimers {
public:
    // A healthy node that lost only its session registers again within this time.
    static constexpr std::chrono::seconds kGrace{1};
    // A node is in a crash loop after this many restarts in a row, each within kCrashWindow of the start before.
    static constexpr int kCrashesMax = 3;
    static constexpr std::chrono::seconds kCrashWindow{60};

    explicit NodeTimers(FailoverTimes times) : times_{times} {}

    // `current_for`: how long this process has been in uninterrupted contact with ZooKeeper.
    NodeVerdicts judge(const cluster::ClusterState& state, MonotonicTime now, std::chrono::nanoseconds current_for);

private:
    struct Arrival {
        metadata::ChangeId registration;
        MonotonicTime at;
        bool is_new = false;  // to the cluster
        int restarts = 0;
        MonotonicTime suspected_at = MonotonicTime::min();  // while it was on probation
    };

    std::set<cluster::NodeId> gone(const cluster::ClusterState& state, MonotonicTime now,
                                   std::chrono::nanoseconds current_for);
    void note_arrivals(const cluster::ClusterState& state, MonotonicTime now);

    const FailoverTimes times_;
    std::map<cluster::NodeId, MonotonicTime> missing_since_;
    std::map<cluster::NodeId, Arrival> arrivals_;
};

}  // namespace millrace::controller
