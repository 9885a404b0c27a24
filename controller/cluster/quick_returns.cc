// SPDX-License-Identifier: Apache-2.0
#include "controller/cluster/quick_returns.h"

#include <utility>

namespace millrace::controller {

void QuickReturns::follow(const cluster::ClusterState& state, MonotonicTime now) {
    std::erase_if(evicted_, [now](const auto& one) { return now - one.second.at >= NodeTimers::kCrashWindow; });
    for (auto& [node, evicted] : evicted_) {
        if (now - evicted.at >= times_.session_timeout) evicted.owed.clear();
    }
    if (std::exchange(map_version_, state.map_version) == state.map_version) return;
    for (auto& [node, evicted] : evicted_) {
        std::erase_if(evicted.owed, [&](ContainerId container) {
            return map_.assigned[container.number()] != node && state.map.assigned[container.number()] == node;
        });
    }
    for (const auto& [node, registration] : state.map.evicted) {
        const auto seen = map_.evicted.find(node);
        if (seen != map_.evicted.end() && seen->second == registration) continue;
        Evicted& evicted = evicted_[node];
        evicted = {registration, now, evicted.in_a_row + 1};
        // A node in a crash loop must first stay up, like any other node that returns.
        if (evicted.in_a_row >= NodeTimers::kCrashesMax || times_.rebalance_after.count() == 0) continue;
        for (std::uint32_t number = 0; number < map_.assigned.size(); ++number) {
            if (map_.assigned[number] == node) evicted.owed.emplace(number);
        }
    }
    map_ = state.map;
}

void QuickReturns::give_back(const cluster::ClusterState& state, cluster::ContainerMap& next) const {
    for (const auto& [node, evicted] : evicted_) {
        const cluster::Member* const member = state.member(node);
        // A process that has survived its eviction may sit behind a bad link.
        const bool has_restarted =
            member != nullptr && member->stat.created != evicted.registration && member->wrong_evictions == 0;
        if (!has_restarted || !state.may_have_containers(*member) || !member->containers.unservable.empty()) continue;
        for (const ContainerId container : evicted.owed) {
            const auto pin = next.pinned.find(container);
            if (pin == next.pinned.end() || pin->second == node) next.assigned[container.number()] = node;
        }
    }
}

}  // namespace millrace::controller
