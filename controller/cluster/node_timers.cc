// SPDX-License-Identifier: Apache-2.0
#include "controller/cluster/node_timers.h"

#include <algorithm>

#include "common/cluster/eviction.h"

namespace millrace::controller {

NodeVerdicts NodeTimers::judge(const cluster::ClusterState& state, MonotonicTime now,
                               std::chrono::nanoseconds current_for) {
    note_arrivals(state, now);
    NodeVerdicts verdicts{.gone = gone(state, now, current_for), .stable = {}};
    for (auto& [id, arrival] : arrivals_) {
        const auto up_for = now - arrival.at;
        // A node behind a flapping link would otherwise get containers between any two of its evictions.
        const std::uint32_t wrong = std::min(state.members.at(id).wrong_evictions, cluster::kWrongEvictionsMax);
        const auto probation = times_.rebalance_after * (1 << wrong);
        // Its watchers do not evict it for a short silence, so a suspicion must start the wait again.
        const auto suspects_it = [&arrival](const auto& one) {
            return one.second.suspects.contains(arrival.registration);
        };
        if (wrong > 0 && std::ranges::any_of(state.members, suspects_it)) arrival.suspected_at = now;
        const auto answers_for = now - std::max(arrival.at, arrival.suspected_at);
        if (arrival.restarts >= kCrashesMax && up_for < kCrashWindow) {
            verdicts.crashing.insert(id);
        } else if (arrival.is_new || (probation.count() > 0 && answers_for >= probation)) {
            verdicts.stable.insert(id);
        }
    }
    return verdicts;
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
    const bool had_outage = current_for < times_.session_timeout + extra;
    std::erase_if(missing, [&](cluster::NodeId node) {
        // An eviction does not rest on ZooKeeper's view of the node, so it needs no wait.
        return !state.map.evicted.contains(node) && (had_outage || now - missing_since_.at(node) < kGrace + extra);
    });
    return missing;
}

void NodeTimers::note_arrivals(const cluster::ClusterState& state, MonotonicTime now) {
    std::erase_if(arrivals_, [&state](const auto& one) { return state.member(one.first) == nullptr; });
    for (const auto& [id, member] : state.members) {
        Arrival& arrival =
            arrivals_.try_emplace(id, Arrival{member.stat.created, now, !state.map.known.contains(id)}).first->second;
        if (arrival.registration == member.stat.created) continue;
        arrival = {.registration = member.stat.created,
                   .at = now,
                   .restarts = now - arrival.at < kCrashWindow ? arrival.restarts + 1 : 1};
    }
}

}  // namespace millrace::controller
