// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/cluster/assignments.h"

#include <algorithm>

#include "common/runtime/rare.h"
#include "common/telemetry/log.h"

namespace millrace::segmentstore {

Assignments::Assignments(Clock& clock, SegmentStore& store, const cluster::View& view, cluster::NodeId node)
    : clock_{clock},
      store_{store},
      view_{view},
      node_{node},
      history_(view.state().containers()),
      excused_until_{clock.now()} {}

bool Assignments::is_assigned_here(ContainerId container) const {
    return view_.is_registered_here(node_) && view_.state().map.assigned[container.number()] == node_;
}

cluster::ContainerReport Assignments::follow(const Conditions& conditions) {
    if (!view_.is_current() || !conditions.cluster_has_bookies) excused_until_ = clock_.now();
    cluster::ContainerReport report;
    for (std::uint32_t number = 0; number < history_.size(); ++number) {
        const ContainerId container{number};
        const ContainerStatus status = store_.status(container);
        if (conditions.awaited.contains(container)) history_[number].awaited_until = clock_.now();
        if (view_.is_current()) open_or_close(container, status, conditions);
        if (status.serving) report.serving.insert(container);
        const bool needs_storage = status.serving ? conditions.lost_storage : conditions.lacks_storage;
        if (declines(container, status) || needs_storage) report.unservable.insert(container);
    }
    return report;
}

void Assignments::open_or_close(ContainerId container, const ContainerStatus& status, const Conditions& conditions) {
    if (!is_assigned_here(container)) {
        const bool is_needed = status.serving && !view_.state().is_in_place(container);
        if ((status.wanted || status.halted) && !is_needed) store_.serve(container, false);
        return;
    }
    // The map has moved the container away and back. An idle container does not notice that it has lost its log, so
    // nobody would repair that log's copies or free its ledgers. Close the container; a later call opens it again.
    if (status.serving && conditions.fenced.contains(container)) {
        MR_PROBE("cluster.fenced_container_reopens");
        if (status.wanted) store_.serve(container, false);
        return;
    }
    if (status.wanted || conditions.leaving) return;
    if (status.halted) {
        History& history = history_[container.number()];
        if (clock_.now() < history.halted_until) return;
        history.halted_until = clock_.now() + history.reopens.next();
    }
    store_.serve(container, true);
}

bool Assignments::declines(ContainerId container, const ContainerStatus& status) {
    History& history = history_[container.number()];
    const MonotonicTime now = clock_.now();
    const bool is_stuck = status.waiting_since &&
                          now - std::max({*status.waiting_since, excused_until_, history.awaited_until}) >= kStuckAfter;
    const bool fails = is_stuck || status.failing;
    if (is_assigned_here(container)) {
        if (status.serving && !fails) history = {};
        if (fails && now >= history.declined_until) {
            MR_PROBE("cluster.container_declined");
            history.declined_until = now + history.declines.next();
            MR_LOG_WARN("this node cannot serve a container; another one should try",
                        {"container", container.number()});
        }
    }
    return now < history.declined_until;
}

}  // namespace millrace::segmentstore
