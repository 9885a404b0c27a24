// SPDX-License-Identifier: Apache-2.0
#include "controller/cluster/leader.h"

#include <algorithm>
#include <map>
#include <utility>

#include "common/cluster/eviction.h"
#include "common/runtime/rare.h"
#include "common/telemetry/log.h"

namespace millrace::controller {

Leader::Leader(Runtime runtime, cluster::View& view, metadata::MetadataStore& session, cluster::NodeId node,
               FailoverTimes times, Duties duties)
    : runtime_{runtime},
      view_{view},
      session_{session},
      node_{node},
      duties_{std::move(duties)},
      timers_{times},
      quick_returns_{times},
      balances_load_{times.rebalance_after.count() > 0} {
    gate_.spawn(runtime_.executor, [this] { return place(); });
}

Task<void> Leader::close() {
    gate_.shut();
    view_.wake();
    co_await gate_.close();
}

bool Leader::leads() const {
    return view_.session().get() == &session_ && view_.is_registered_here(node_) && view_.state().leader() == node_;
}

Task<void> Leader::place() {
    bool elected = false;
    while (!gate_.closed()) {
        const NodeVerdicts verdicts = timers_.judge(view_.state(), runtime_.clock.now(), view_.current_for());
        quick_returns_.follow(view_.state(), runtime_.clock.now());
        if (leads()) {
            if (!std::exchange(elected, true)) {
                MR_LOG_INFO("this node is the leader", {"node", node_});
                duties_.elected();
                gate_.spawn(runtime_.executor, [this] { return adopt(); });
            }
            cluster::ContainerMap next = place_containers(view_.state(), verdicts);
            quick_returns_.give_back(view_.state(), next);
            cluster::drop_old_evictions(view_.state(), next);
            if (next != view_.state().map) {
                if (!verdicts.gone.empty()) MR_PROBE("cluster.node_is_gone");
                co_await write(std::move(next));
                continue;
            }
            if (balances_load_) co_await balance_load(verdicts);
        }
        if (!gate_.closed()) co_await view_.wait();
    }
}

Task<void> Leader::balance_load(NodeVerdicts verdicts) {
    const auto swap = balancer_.next_swap(view_.state(), verdicts, runtime_.clock.now());
    if (!swap) co_return;
    MR_PROBE("cluster.containers_swapped");
    MR_LOG_INFO("two containers swap their nodes, to even out the load", {"busy", swap->busy.number()},
                {"quiet", swap->quiet.number()});
    cluster::ContainerMap next = view_.state().map;
    std::swap(next.assigned[swap->busy.number()], next.assigned[swap->quiet.number()]);
    co_await write(std::move(next));
}

Task<void> Leader::write(cluster::ContainerMap map) {
    std::map<std::pair<cluster::NodeId, cluster::NodeId>, std::uint32_t> moves;
    for (std::size_t number = 0; number < map.assigned.size(); ++number) {
        const cluster::NodeId from = view_.state().map.assigned[number];
        if (from != map.assigned[number]) ++moves[{from, map.assigned[number]}];
    }
    const Result<metadata::ChangeId> written = co_await session_.multi(cluster::write_map(view_.state(), node_, map));
    if (written) {
        for (const auto& [nodes, count] : moves) {
            MR_LOG_INFO("containers assigned", {"count", count}, {"from_node", nodes.first}, {"to_node", nodes.second});
        }
    } else {
        co_await sleep_for(runtime_.clock, cluster::View::kTick);
    }
    // The next decision starts from what ZooKeeper has, whatever became of this write.
    (void)co_await view_.refresh(Deadline::after(runtime_.clock, cluster::View::kTick));
}

std::set<metadata::ChangeId> Leader::controller_registrations() const {
    std::set<metadata::ChangeId> registrations;
    for (const auto& [id, member] : view_.state().members) {
        if (member.controller) registrations.insert(member.stat.created);
    }
    return registrations;
}

// A controller that restarts has a new registration, and has forgotten its workflows just like one that stays dead.
Task<void> Leader::adopt() {
    std::set<metadata::ChangeId> before;
    MonotonicTime due = runtime_.clock.now();
    while (!gate_.closed()) {
        const std::set<metadata::ChangeId> now = controller_registrations();
        if (!std::ranges::includes(now, std::exchange(before, now))) due = runtime_.clock.now();
        if (leads() && runtime_.clock.now() >= due) {
            if (co_await duties_.adopt_workflows()) due = runtime_.clock.now() + kAdoptEvery;
        }
        if (!gate_.closed()) co_await view_.wait();
    }
}

}  // namespace millrace::controller
