// SPDX-License-Identifier: Apache-2.0
//
// The part of SegmentTable that takes the results of compaction. They change only where bytes lie, and no operation
// depends on that. So they need no place in the log: a replay from an older snapshot finds the old places, which stay
// until a newer snapshot is anchored.
#include <algorithm>

#include "common/base/crc32c.h"
#include "common/model/store_attributes.h"
#include "common/runtime/mutant.h"
#include "common/runtime/rare.h"
#include "segmentstore/state/segment_table.h"

namespace millrace::container {

bool is_storable(const Segment& segment, const AttributeId& id) {
    return !is_internal_name(segment.name) && id.bytes != policy_attribute().bytes &&
           id.bytes != table_guard_attribute().bytes && !as_text(id.bytes).starts_with(kOffsetAtTag);
}

Lsn SegmentTable::begin_rearranging(std::int64_t now_ms) {
    finish_window();
    operation_ms_ = now_ms;
    // A snapshot of the present LSN may exist already, or be under way.
    return rearranged_ = MR_MUTANT("compaction.trust_earlier_snapshot") ? Lsn{1} : next(committed_);
}

void SegmentTable::relocate(Segment& segment, std::span<const TieredExtent> fresh) {
    if (segment.committed.deleted) {
        MR_PROBE("compaction.segment_deleted_meanwhile");
        return;
    }
    const std::int64_t start = segment.committed.start_offset;
    while (!fresh.empty() && fresh.front().end() <= start) fresh = fresh.subspan(1);
    if (!MR_MUTANT("compaction.surprise_snapshot")) before_change(segment);
    for (const TieredExtent& extent : fresh) objects_.hold(extent.object, extent.bytes_from(start));
    release(segment.tiered.replace(fresh), start, rearranged_);
}

Bytes SegmentTable::cached_copy(ContainerId container, SegmentKey key, const TieredExtent& extent) const {
    ByteBuffer copy;
    copy.append(cache_.find_read({container, extent.object.epoch, extent.object.sequence, extent.position}));
    for (const std::shared_ptr<Segment> segment = find(key); segment && copy.size() < extent.length;) {
        const Bytes more = segment->cache.find(extent.offset + std::ssize(copy), extent.length - copy.size());
        if (more.empty()) break;
        copy.append(more);
    }
    return copy.size() == extent.length && crc32c(copy.view()) == extent.crc ? Bytes{std::move(copy)} : Bytes{};
}

void SegmentTable::keep_copy(ContainerId container, const TieredExtent& extent, Bytes bytes) const {
    if (bytes.size() == extent.length && crc32c(bytes.view()) == extent.crc)
        cache_.keep_read({container, extent.object.epoch, extent.object.sequence, extent.position}, std::move(bytes));
}

void SegmentTable::release_past(Segment& segment, std::size_t kept, Lsn lsn) {
    for (; segment.past.size() > kept; segment.past.pop_back()) {
        objects_.shrink(segment.past.back().object, segment.past.back().bytes(), operation_ms_);
        objects_.release(segment.past.back().object, lsn);
        digests_.forget(segment.key, segment.past.back());
    }
}

void SegmentTable::store_past(Segment& segment, std::size_t kept, const PastRun& run,
                              std::span<const PastAttribute> stored) {
    if (segment.committed.deleted) return;
    before_change(segment);
    release_past(segment, kept, rearranged_);
    objects_.hold(run.object, run.bytes());
    segment.past.push_back(run);
    segment.times.hand_over(run.times_end);
    for (const auto& [id, value] : stored) {
        const auto entry = segment.attributes.try_emplace(id).first;
        // The new entry of an attribute that was removed meanwhile hides the value in the run.
        const bool is_unchanged = entry->second.committed == value && is_at_rest(entry->second);
        if (is_unchanged || (MR_MUTANT("compaction.forget_changed_writer") && entry->second.owner == 0)) {
            segment.attributes.erase(entry);
        } else {
            MR_PROBE("compaction.writer_returned_meanwhile");
        }
    }
    if (segment.attributes.bucket_count() > 4 * segment.attributes.size() + 64) segment.attributes.rehash(0);
}

}  // namespace millrace::container
