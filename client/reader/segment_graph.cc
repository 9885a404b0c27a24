// SPDX-License-Identifier: Apache-2.0
//
// Beginning and forgetting segments.
#include "client/reader/segment_graph.h"

#include <algorithm>

#include "common/base/check.h"
#include "common/runtime/mutant.h"

namespace millrace::client {

SegmentGraph::SegmentGraph(const std::vector<SegmentId>& first) {
    for (const SegmentId segment : first) {
        Node& node = nodes_[segment];
        node.first = true;
        unread_.insert(segment);
    }
    active_ = nodes_.size();
}

bool SegmentGraph::is_read(SegmentId predecessor) const {
    if (const auto found = nodes_.find(predecessor); found != nodes_.end()) return found->second.ended;
    if (pending_.contains(predecessor)) return false;
    // An unknown predecessor can still appear while a segment of an earlier epoch is active or waiting. Otherwise it
    // lies before the start position.
    return unread_.empty() || unread_.begin()->epoch() >= predecessor.epoch();
}

void SegmentGraph::wake_waiters(SegmentId segment) {
    for (Waits* const waits : {&waits_, &waits_for_unknown_}) {
        auto wait = waits->lower_bound({segment, SegmentId{INT64_MIN}});
        for (; wait != waits->end() && wait->first == segment; wait = waits->erase(wait)) woken_.insert(wait->second);
    }
}

void SegmentGraph::try_to_begin(SegmentId segment, Change& change) {
    Pending& pending = pending_.at(segment);
    for (; pending.read < pending.predecessors.size(); ++pending.read) {
        ++visits_;
        const SegmentId predecessor = pending.predecessors[pending.read];
        if (is_read(predecessor) || MR_MUTANT("client.begin_successors_early")) continue;
        (knows(predecessor) ? waits_ : waits_for_unknown_).emplace(predecessor, segment);
        return;
    }
    nodes_[segment].predecessors = std::move(pending.predecessors);
    pending_.erase(segment);
    ++active_;
    change.begin.push_back(segment);
    wake_waiters(segment);
}

void SegmentGraph::try_to_forget(SegmentId segment, Change& change) {
    Node& node = nodes_.at(segment);
    if (MR_MUTANT("client.forget_segments_early")) return forget(segment, change);
    const auto waits_in = [&](std::vector<SegmentId>& others, auto keeps) {
        for (; !others.empty(); others.pop_back()) {
            ++visits_;
            if (!keeps(others.back())) continue;
            waits_.emplace(others.back(), segment);
            return true;
        }
        return false;
    };
    // A resumed reader could find an unstarted successor only through this segment.
    if (waits_in(node.successors, [this](SegmentId id) { return pending_.contains(id) || unwanted_.contains(id); }))
        return;
    // Keep the segment while the position names a predecessor. A resumed reader would otherwise rediscover it as a
    // successor and read it twice.
    if (node.first) {
        ended_first_.insert(segment);
    } else if (!waits_in(node.predecessors, [this](SegmentId id) { return nodes_.contains(id); })) {
        forget(segment, change);
    }
}

void SegmentGraph::forget(SegmentId segment, Change& change) {
    nodes_.erase(segment);
    change.forget.push_back(segment);
    wake_waiters(segment);
}

SegmentGraph::Change SegmentGraph::ended(SegmentId segment, const std::vector<Next>& successors) {
    Node& node = nodes_.at(segment);
    MR_CHECK(!node.ended);
    node.ended = true;
    --active_;
    unread_.erase(segment);
    for (const Next& next : successors) {
        node.successors.push_back(next.segment);
        if (!next.wanted) {
            unwanted_.insert(next.segment);
        } else if (!knows(next.segment)) {
            pending_.emplace(next.segment, Pending{next.predecessors});
            unread_.insert(next.segment);
            woken_.insert(next.segment);
        }
    }
    // A segment without successors stays in the position.
    if (!successors.empty()) woken_.insert(segment);
    wake_waiters(segment);
    while (!waits_for_unknown_.empty() && unread_.begin()->epoch() >= waits_for_unknown_.begin()->first.epoch())
        woken_.insert(waits_for_unknown_.extract(waits_for_unknown_.begin()).value().second);

    Change change;
    while (true) {
        ++visits_;
        if (!woken_.empty()) {
            const SegmentId next = woken_.extract(woken_.begin()).value();
            pending_.contains(next) ? try_to_begin(next, change) : try_to_forget(next, change);
        } else if (!ended_first_.empty() && nodes_.begin()->first.epoch() >= ended_first_.begin()->epoch()) {
            forget(ended_first_.extract(ended_first_.begin()).value(), change);
        } else {
            break;
        }
    }
    std::ranges::sort(change.begin);
    std::ranges::sort(change.forget);
    return change;
}

}  // namespace millrace::client
