// SPDX-License-Identifier: Apache-2.0
#include "controller/cluster/load_balancer.h"

#include <algorithm>
#include <map>
#include <utility>

#include "common/runtime/mutant.h"

namespace millrace::controller {
namespace {

// After this long without a report, the old windows say nothing about a container.
constexpr std::chrono::seconds kLoadExpires = 3 * LoadBalancer::kWindow;

}  // namespace

void LoadBalancer::note(const cluster::LoadReport& report, MonotonicTime now) {
    for (std::size_t i = 0; i < report.work.size(); ++i) {
        if (report.containers[i].number() >= containers_.size()) continue;
        Container& container = containers_[report.containers[i].number()];
        if (now - std::exchange(container.reported_at, now) > kLoadExpires) container.rates.clear();
        container.work += static_cast<double>(report.work[i]);
        container.measured += report.interval;
        if (container.measured < kWindow) continue;
        const std::chrono::duration<double> seconds = std::exchange(container.measured, {});
        container.rates.push_back(std::exchange(container.work, 0) / seconds.count());
        if (container.rates.size() > kWindows) container.rates.erase(container.rates.begin());
    }
}

std::optional<double> LoadBalancer::load_of(const Container& container, MonotonicTime now) const {
    if (container.rates.size() < kWindows || now - container.reported_at > kLoadExpires) return std::nullopt;
    if (MR_MUTANT("cluster.load_follows_bursts")) return container.rates.back();
    std::vector<double> rates = container.rates;
    std::ranges::sort(rates);
    return rates[(kWindows - 1) / 2];
}

std::vector<LoadBalancer::Store> LoadBalancer::stores(const cluster::ClusterState& state, const NodeVerdicts& verdicts,
                                                      MonotonicTime now) const {
    std::map<cluster::NodeId, Store> by_node;
    for (std::uint32_t number = 0; number < state.containers(); ++number) {
        const ContainerId id{number};
        if (!state.is_in_place(id)) return {};
        const cluster::Member& owner = *state.assignee(id);
        if (!takes_more_containers(state, verdicts, owner)) continue;
        Store& store = by_node[owner.id];
        const std::optional<double> load = load_of(containers_[number], now);
        store.is_measured = store.is_measured && load;
        store.load += load.value_or(0);
        if (load && !state.map.pinned.contains(id) && now >= containers_[number].rests_until)
            store.movable.emplace_back(id, *load);
    }
    std::vector<Store> all;
    for (auto& [node, store] : by_node) {
        if (store.is_measured) all.push_back(std::move(store));
    }
    std::ranges::sort(all, {}, &Store::load);
    return all;
}

std::optional<LoadBalancer::Swap> LoadBalancer::best_swap(const Store& giver, const Store& taker) {
    std::optional<Swap> best;
    double best_gain = kGainMin * giver.load;
    for (const auto& [busy, more] : giver.movable) {
        if (more <= best_gain) continue;
        for (const auto& [quiet, less] : taker.movable) {
            const double gain = std::min(more - less, giver.load - taker.load - (more - less));
            if (gain <= best_gain) continue;
            best_gain = gain;
            best = {busy, quiet};
        }
    }
    return best;
}

void LoadBalancer::begin_rest(ContainerId id, MonotonicTime now) {
    if (MR_MUTANT("cluster.swapped_containers_never_rest")) return;
    Container& container = containers_[id.number()];
    if (now - container.rests_until > kRestMax) container.rests.reset();
    container.rests_until = now + container.rests.next();
}

std::optional<LoadBalancer::Swap> LoadBalancer::next_swap(const cluster::ClusterState& state,
                                                          const NodeVerdicts& verdicts, MonotonicTime now) {
    if (now < next_look_) return std::nullopt;
    next_look_ = now + kWindow;
    const std::vector<Store> all = stores(state, verdicts, now);
    for (auto giver = all.rbegin(); giver != all.rend(); ++giver) {
        for (const Store& taker : all) {
            if (giver->load < std::max(kRatioMin * taker.load, taker.load + kGapMin)) break;
            const std::optional<Swap> swap = best_swap(*giver, taker);
            if (!swap) continue;
            begin_rest(swap->busy, now);
            begin_rest(swap->quiet, now);
            return swap;
        }
    }
    return std::nullopt;
}

}  // namespace millrace::controller
