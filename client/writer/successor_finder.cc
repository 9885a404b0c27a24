// SPDX-License-Identifier: Apache-2.0
#include "client/writer/successor_finder.h"

#include <algorithm>
#include <utility>

namespace millrace::client {

Task<Result<std::vector<SegmentRange>>> SuccessorFinder::find(SegmentRange sealed, bool behind) {
    // This call comes first even when skipping: it fails if the stream was deleted and created again.
    MR_CO_TRY(const auto successors, co_await immediate_successors(sealed));
    if (successors.empty()) co_return std::vector<SegmentRange>{};
    const StreamEpoch epoch = successors.front().segment.id.epoch();
    if (behind && current_for(sealed.range, epoch).empty()) co_await refresh_current();
    std::vector<SegmentRange> found = current_for(sealed.range, epoch);
    if (found.empty()) {
        for (const Successor& successor : successors) found.push_back(successor.segment);
    }
    co_return found;
}

Task<Result<std::vector<Successor>>> SuccessorFinder::immediate_successors(SegmentRange sealed) {
    // Waits only once, so that unrelated segments still ask in parallel.
    if (asking_ > 0) co_await replied_.wait();
    for (const Successor& known : last_reply_) {
        const KeyRange& keys = known.segment.range;
        const bool has_all_keys = keys.low <= sealed.range.low && keys.high >= sealed.range.high;
        if (has_all_keys && std::ranges::count(known.predecessors, sealed.id) > 0) co_return std::vector{known};
    }
    ++asking_;
    auto reply = co_await controller_.successors(stream_, sealed.id, controller_.briefly());
    --asking_;
    if (reply) last_reply_ = *reply;
    replied_.notify_all();
    co_return reply;
}

Task<void> SuccessorFinder::refresh_current() {
    if (std::exchange(refreshing_, true)) {
        co_await refreshed_.wait();
        co_return;
    }
    // If this call fails, the immediate successors are a valid fallback.
    auto current = co_await controller_.current_segments(stream_, controller_.briefly());
    if (current) current_ = std::move(*current);
    refreshing_ = false;
    refreshed_.notify_all();
}

std::vector<SegmentRange> SuccessorFinder::current_for(const KeyRange& keys, StreamEpoch epoch) const {
    std::vector<SegmentRange> found;
    auto next = std::ranges::partition_point(current_, [&](const SegmentRange& s) { return s.range.high <= keys.low; });
    for (; next != current_.end() && next->range.low < keys.high; ++next) {
        if (next->id.epoch() < epoch) return {};
        found.push_back(*next);
    }
    return found;
}

}  // namespace millrace::client
