// SPDX-License-Identifier: Apache-2.0
//
// The part of SegmentTable that applies merges and ends their sources; see merges.h.
#include <algorithm>
#include <utility>

#include "segmentstore/state/merges.h"
#include "segmentstore/state/segment_table.h"

namespace millrace::container {

namespace {

// A source takes memory until tiering passes its merge. It counts as this many bytes of log, so that a flood of tiny
// transactions starts tiering early.
constexpr std::uint64_t kSourceWeightBytes = 2048;
// An extent's length has 32 bits, and a merge can be longer.
constexpr std::int64_t kMergeExtentBytesMax = std::int64_t{1} << 31;

// One cache block per tiny source would waste memory and fragment replies.
void move_small_cache(Segment& source, Segment& target) {
    if (std::cmp_greater(source.committed.length, SegmentCache::kMaxBlock)) return;
    for (std::int64_t at = 0; at < source.committed.length;) {
        const Bytes piece = source.cache.find(at, SegmentCache::kMaxBlock);
        if (piece.empty()) return;
        target.cache.append(source.merged->offset + at, piece);
        at += static_cast<std::int64_t>(piece.size());
    }
    source.cache.clear();
}

void add_source(Segment& target, const std::shared_ptr<Segment>& source) {
    target.sources.push_back(source);
    // Admission has counted this already, except after a restart.
    target.merge_depth = std::max(target.merge_depth, static_cast<std::uint8_t>(source->merge_depth + 1));
}

}  // namespace

void SegmentTable::apply_merge(const TableChange& change, Lsn lsn) {
    const MergeSegment& merge = *change.merge;
    Segment& target = *change.segment;
    const std::shared_ptr<Segment> source = find(merge.source);
    before_change(*source);
    for (const auto& [id, value] : merge.attributes) target.attributes[id].committed = value;
    if (merge.length == 0) return apply_deleted(*source, lsn);

    forget_name(*source);
    source->committed.sealed = true;
    source->merged = {target.key, merge.offset, lsn};
    ++merged_sources_;
    add_source(target, source);
    target.committed.length += merge.length;
    target.times.note(change.wall_ms, target.visible_length());
    locate_merge(change.segment, merge, change.merge_entry);
    move_small_cache(*source, target);
}

void SegmentTable::locate_merge(const std::shared_ptr<Segment>& target, const MergeSegment& merge, log::Index entry) {
    bytes_ += kSourceWeightBytes;
    // These extents only mark the log entry. A reader gets the bytes from the source.
    for (std::int64_t at = 0; at < merge.length; at += kMergeExtentBytesMax) {
        const auto length = static_cast<std::uint32_t>(std::min(merge.length - at, kMergeExtentBytesMax));
        locate(target, Extent::raw(merge.offset + at, entry, 0, length));
    }
}

void SegmentTable::end_sources(Segment& target, TheirExtents fate, Lsn lsn,
                               const std::function<bool(const Segment&)>& ends) {
    auto kept = target.sources.begin();
    for (; kept != target.sources.end() && ends(**kept); ++kept) {
        Segment& source = **kept;
        end_sources(source, fate, lsn, [](const Segment&) { return true; });
        if (fate == TheirExtents::kAdopted) source.tiered.drop_all();
        apply_deleted(source, lsn);
        --merged_sources_;
    }
    target.sources.erase(target.sources.begin(), kept);
}

std::vector<TieredExtent> SegmentTable::adopt_sources(Segment& target, Lsn merged_by, Lsn lsn) {
    std::vector<TieredExtent> adopted = adoptable_extents(target, merged_by);
    end_sources(target, TheirExtents::kAdopted, lsn,
                [merged_by](const Segment& source) { return is_merged_by(source, merged_by); });
    const auto needed = std::ranges::find_if(
        adopted, [&](const TieredExtent& extent) { return extent.end() > target.committed.start_offset; });
    release({adopted.begin(), needed}, 0, lsn);
    adopted.erase(adopted.begin(), needed);
    if (!adopted.empty()) {
        const TieredExtent& cut = adopted.front();
        objects_.shrink(cut.object, cut.bytes_from(0) - cut.bytes_from(target.committed.start_offset), operation_ms_);
    }
    return adopted;
}

bool SegmentTable::restore_merges() {
    std::vector<std::shared_ptr<Segment>> sources;
    by_key_.for_each([&sources](const auto& segment) {
        if (segment->merged) sources.push_back(segment);
    });
    std::ranges::sort(sources, {}, [](const auto& source) { return source->merged->lsn; });
    merged_sources_ = sources.size();
    for (const auto& source : sources) {
        const MergedInto& into = *source->merged;
        const std::shared_ptr<Segment> target = find(into.target);
        if (!target || is_merged_by(*target, into.lsn)) return false;
        const std::int64_t free_from = target->sources.empty() ? 0 : end_in_target(*target->sources.back());
        if (into.offset < free_from || source->committed.length > target->committed.length - into.offset) return false;
        add_source(*target, source);
    }
    return true;
}

}  // namespace millrace::container
