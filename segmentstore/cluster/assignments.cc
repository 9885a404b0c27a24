// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/cluster/assignments.h"

#include <algorithm>

#include "common/runtime/mutant.h"
#include "common/runtime/rare.h"
#include "common/telemetry/log.h"

namespace millrace::segmentstore {

Assignments::Assignments(Clock& clock, SegmentStore& store, ledger::LedgerLogs& logs, const cluster::View& view,
                         cluster::NodeId node)
    : clock_{clock},
      store_{store},
      logs_{logs},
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
        if (declines(container, status, conditions) || needs_storage || conditions.lost_bookies)
            report.unservable.insert(container);
    }
    return report;
}

void Assignments::open_or_close(ContainerId container, const ContainerStatus& status, const Conditions& conditions) {
    if (!is_assigned_here(container)) {
        const bool is_needed = status.serving && !view_.state().is_in_place(container);
        if (is_needed) return;
        if (status.wanted || status.halted) store_.serve(container, false);
        // The log of a declined container may never hear that it is fenced. Its clients would wait for it, and its
        // takeover would compete with that of the next node.
        const bool has_moved = view_.state().map.assigned[container.number()] != node_;
        if (has_moved && clock_.now() < history_[container.number()].declined_until)
            logs_.yield_log(container, status.wanted && !status.serving);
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

bool Assignments::is_stuck(ContainerId container, const ContainerStatus& status) const {
    if (!status.waiting_since) return false;
    const MonotonicTime progressed_at =
        MR_MUTANT("cluster.progress_does_not_count") ? MonotonicTime::min() : logs_.progressed_at(container);
    const auto waited = clock_.now() - std::max({*status.waiting_since, progressed_at, excused_until_,
                                                 history_[container.number()].awaited_until});
    if (waited < kStuckAfter) return false;
    if (MR_MUTANT("cluster.time_limit_stays")) return true;
    constexpr std::ptrdiff_t kDoublingsMax = 4;
    const std::ptrdiff_t failed = std::ranges::count_if(view_.state().members, [&](const auto& one) {
        return one.first != node_ && one.second.containers.unservable.contains(container);
    });
    return waited >= kStuckAfter * (1 << std::min(failed, kDoublingsMax));
}

bool Assignments::declines(ContainerId container, const ContainerStatus& status, const Conditions& conditions) {
    History& history = history_[container.number()];
    const MonotonicTime now = clock_.now();
    const char* const fault = conditions.lost_bookies       ? "it reaches too few bookies"
                              : status.failing              ? "the container does not open"
                              : is_stuck(container, status) ? "the log makes no progress"
                                                            : nullptr;
    if (status.serving && status.wanted && fault == nullptr) history = {};
    if (history.keeps_damaged_until && now >= history.declined_until && view_.state().is_in_place(container))
        history.keeps_damaged_until.reset();
    if (!is_assigned_here(container) || now < history.declined_until) return now < history.declined_until;
    if (fault != nullptr) {
        decline(container, history.declines.next(), fault);
    } else if (status.halted && now >= history.keeps_damaged_until.value_or(now) &&
               !MR_MUTANT("cluster.halted_container_stays")) {
        decline(container, history.keeps_damaged_until ? kDeclineFor : history.declines.next(), "the container halts");
        history.keeps_damaged_until = history.declined_until + kKeepDamagedFor;
    }
    return now < history.declined_until;
}

void Assignments::decline(ContainerId container, std::chrono::nanoseconds duration, const char* reason) {
    MR_PROBE("cluster.container_declined");
    history_[container.number()].declined_until = clock_.now() + duration;
    MR_LOG_WARN("this node cannot serve a container; another one should try", {"container", container.number()},
                {"reason", reason});
}

}  // namespace millrace::segmentstore
