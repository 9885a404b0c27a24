// SPDX-License-Identifier: Apache-2.0
//
// The part of SegmentTable that applies a window: it notes the new extents in long-term storage, and forgets where the
// log holds the same bytes.
#include <algorithm>
#include <utility>

#include "segmentstore/state/merges.h"
#include "segmentstore/state/segment_table.h"

namespace millrace::container {

namespace {

// Joining rewrites every byte. That is worth it only for a window that is this small, or that filled this slowly.
constexpr std::uint64_t kBulkFromBytes = 1024 * 1024;
constexpr std::int64_t kBulkBytesPerMs = 1024;

}  // namespace

void SegmentTable::apply_tiered(WindowTiered tiered, Lsn lsn) {
    if (watcher_ != nullptr) by_key_.for_each([this](const auto& segment) { before_change(*segment); });
    cursor_ = tiered.cursor;
    window_.emplace(std::move(tiered), lsn, untiered_.size());
    for (const WindowTiered::Run& run : window_->tiered.runs) {
        window_->parts[run.aside].bytes += run.length;
        if (run.packed > 0) window_->parts[run.aside].saved_bytes += run.length - run.packed;
    }
    if (merged_sources_ > 0) add_runs_between_sources();
    if (!spreads_windows_) finish_window();
}

Segment* SegmentTable::segment_needing(const WindowTiered::Run& run) const {
    Segment* const segment = by_key_.peek(run.segment);
    return segment != nullptr && run.offset + run.length > segment->committed.start_offset ? segment : nullptr;
}

TieredExtent SegmentTable::use_run(const WindowTiered::Run& run, const Segment& segment) {
    const ObjectId object = run.aside ? window_->tiered.side_object : window_->tiered.object;
    const TieredExtent extent{object, run.offset, run.position, run.length, run.crc, -std::int64_t{run.packed}};
    ++window_->parts[run.aside].live_runs;
    window_->parts[run.aside].live_bytes += extent.bytes_from(segment.committed.start_offset);
    return extent;
}

void SegmentTable::note_written(ObjectId id, const Window::Part& part) {
    objects_.written(id, part.live_runs, window_->lsn);
    ObjectTable::Object& object = *objects_.find(id);
    object.bytes = part.bytes;
    object.live_bytes = part.live_bytes;
    object.saved_bytes = part.saved_bytes;
    object.tried_compression = window_->tiered.tried_compression;
    object.bulk =
        part.bytes >= kBulkFromBytes && std::cmp_greater(part.bytes / kBulkBytesPerMs, operation_ms_ - window_ms_);
    objects_.settle(id, std::max(operation_ms_, ObjectTable::kLongAgo), window_->lsn);
}

// A target's new runs lie between the extents that it adopts from its sources. It needs all of them at once, because
// the sources end here.
void SegmentTable::add_runs_between_sources() {
    const Lsn merged_by = window_->tiered.cursor.lsn;
    std::unordered_map<SegmentKey, std::vector<TieredExtent>> of_targets;
    for (std::size_t i = 0; merged_sources_ > 0 && i < untiered_.size(); ++i) {
        prefetch_ahead(untiered_, i);
        Segment& segment = *untiered_[i];
        if (segment.sources.empty() || is_merged_by(segment, merged_by)) continue;
        of_targets[segment.key] = adopt_sources(segment, merged_by, window_->lsn);
    }
    std::erase_if(window_->tiered.runs, [&](const WindowTiered::Run& run) {
        const auto target = of_targets.find(run.segment);
        if (target == of_targets.end() || segment_needing(run) == nullptr) return false;
        target->second.push_back(use_run(run, *segment_needing(run)));
        return true;
    });
    for (auto& [key, collected] : of_targets) {
        std::ranges::sort(collected, {}, &TieredExtent::offset);
        Segment& target = *by_key_.peek(key);
        for (const TieredExtent& extent : collected) target.tiered.add(extent);
    }
}

bool SegmentTable::continue_window(std::size_t segments) {
    if (!window_) return false;
    for (; window_->runs_added < window_->tiered.runs.size(); --segments) {
        if (segments == 0) return true;
        add_next_run();
    }
    for (; window_->untiered_left > 0; --segments) {
        if (segments == 0) return true;
        drop_next_log_extents();
    }
    if (window_->tiered.object != ObjectId{})
        note_written(window_->tiered.object, window_->parts[0]);
    else
        objects_.none_written(window_->lsn);
    if (window_->tiered.side_object != ObjectId{}) note_written(window_->tiered.side_object, window_->parts[1]);
    window_ms_ = operation_ms_;
    window_.reset();
    return false;
}

void SegmentTable::add_next_run() {
    const std::vector<WindowTiered::Run>& runs = window_->tiered.runs;
    const std::size_t at = window_->runs_added++;
    if (at + kPrefetchAhead < runs.size()) prefetch(by_key_.peek(runs[at + kPrefetchAhead].segment));
    Segment* const segment = segment_needing(runs[at]);
    if (segment == nullptr) return;
    segment->tiered.add(use_run(runs[at], *segment));
}

void SegmentTable::drop_next_log_extents() {
    const std::size_t at = --window_->untiered_left;
    if (at >= kPrefetchAhead) prefetch(untiered_[at - kPrefetchAhead].get());
    Segment& segment = *untiered_[at];
    const std::int64_t begin = segment.extents.begin_of(cursor_.index);
    segment.extents.drop_before(begin);
    if (begin < segment.extents.end() && !segment.committed.deleted) return;
    segment.untiered = false;
    // The last segment has had its visit already, or has come after the window.
    std::swap(untiered_[at], untiered_.back());
    untiered_.pop_back();
}

}  // namespace millrace::container
