// SPDX-License-Identifier: Apache-2.0
#include "controller/cluster/node_timers.h"

#include <algorithm>

namespace millrace::controller {

NodeVerdicts NodeTimers::judge(const cluster::ClusterState& state, MonotonicTime now,
                               std::chrono::nanoseconds current_for) {
    return {.gone = gone(state, now, current_for), .stable = stable(state, now)};
}

std::set<cluster::NodeId> NodeTimers::gone(const cluster::ClusterState& state, MonotonicTime now,
                                           std::chrono::nanoseconds current_for) {
    std::set<cluster::NodeId> missing;
    for (const cluster::NodeId node : state.map.assigned) {
        if (node != cluster::kNoNode && state.member(node) == nullptr) missing.insert(node);
    }
    std::erase_if(missing_since_, [&missing](const auto& one) { return !missing.contains(one.first); });
    for (const cluster::NodeId node : missing) missing_since_.try_emplace(node, now);

    // When most stores vanish together, ZooKeeper had trouble or everything restarts. They will probably return.
    const auto stores =
        std::ranges::count_if(state.members, [](const auto& one) { return one.second.data.has_value(); });
    const auto extra = std::ssize(missing) > stores ? times_.session_timeout : std::chrono::nanoseconds{0};
    // The outage that this process has just seen may have hit the others, too.
    if (current_for < times_.session_timeout + extra) return {};
    std::erase_if(missing, [&](cluster::NodeId node) { return now - missing_since_.at(node) < kGrace + extra; });
    return missing;
}

std::set<cluster::NodeId> NodeTimers::stable(const cluster::ClusterState& state, MonotonicTime now) {
    std::erase_if(arrivals_, [&state](const auto& one) {
        const cluster::Member* const member = state.member(one.first);
        return member == nullptr || member->stat.created != one.second.registration;
    });
    const MonotonicTime later =
        times_.rebalance_after.count() == 0 ? MonotonicTime::max() : now + times_.rebalance_after;
    std::set<cluster::NodeId> stable;
    for (const auto& [id, member] : state.members) {
        // A new node gets its share at once. One that has been here before may be in a crash loop.
        const Arrival arrival{member.stat.created, state.map.known.contains(id) ? later : now};
        if (arrivals_.try_emplace(id, arrival).first->second.stable_from <= now) stable.insert(id);
    }
    return stable;
}

}  // namespace millrace::controller
