// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/state/segment_table.h"

#include <algorithm>
#include <utility>

#include "common/base/check.h"
#include "common/model/store_attributes.h"
#include "common/runtime/mutant.h"
#include "segmentstore/state/merges.h"

namespace millrace::container {

namespace {

// Whether the operation reads or changes the extents in long-term storage, or the objects that hold them.
bool depends_on_windows(OperationType type) {
    using enum OperationType;
    return type != kAppend && type != kCreateSegment && type != kSealSegment && type != kSetAttribute &&
           type != kChangePartition;
}

}  // namespace

bool TableChange::sets_policy() const {
    return type == OperationType::kSetAttribute && attribute.bytes == policy_attribute().bytes;
}

std::shared_ptr<Segment> SegmentTable::find(std::string_view name) const {
    const auto found = by_name_.find(name);
    return found == by_name_.end() ? nullptr : found->second;
}

std::shared_ptr<Segment> SegmentTable::find(SegmentKey key) const { return by_key_.find(key); }

std::shared_ptr<Segment> SegmentTable::make(const std::string& name, SegmentKey key, const ScalePolicy& policy) const {
    auto segment = std::make_shared<Segment>(name, key, cache_);
    segment->policy = policy;
    return segment;
}

std::shared_ptr<Segment> SegmentTable::add(const std::string& name, SegmentKey key, const ScalePolicy& policy) {
    std::shared_ptr<Segment> segment = make(name, key, policy);
    by_name_.erase(segment->name);  // the key of an older entry points into the older segment
    by_name_.emplace(segment->name, segment);
    return segment;
}

void SegmentTable::apply(TableChange& change, Lsn lsn) {
    if (window_ && depends_on_windows(change.type)) finish_window();
    committed_ = lsn;
    wall_ms_ = std::max(wall_ms_, change.wall_ms);
    operation_ms_ = change.wall_ms;
    if (change.type == OperationType::kObjectPlanned) {
        const auto& planned = std::get<ObjectPlanned>(change.of_storage->what);
        if (planned.aside) return objects_.plan_aside(planned.object);
        return objects_.plan(planned.object, planned.snapshot, lsn);
    }
    if (change.type == OperationType::kWindowTiered) {
        return apply_tiered(std::get<WindowTiered>(std::move(change.of_storage->what)), lsn);
    }
    bytes_ += change.bytes;
    Segment& segment = *change.segment;
    before_change(segment);
    segment.committed.last_modified_ms = change.wall_ms;
    if (change.topic) apply_topic(change);
    switch (change.type) {
        case OperationType::kCreateSegment:
            segment.committed.exists = true;
            by_key_.add(change.segment);
            damage_.on_created(segment.name);
            break;
        case OperationType::kAppend:
            apply_append(change);
            break;
        case OperationType::kSealSegment:
            segment.committed.sealed = true;
            break;
        case OperationType::kTruncateSegment:
            // A topic may move only its start within a frame, or switch its front.
            if (change.start_offset > segment.committed.start_offset)
                apply_truncated(segment, change.start_offset, lsn);
            break;
        case OperationType::kSetAttribute:
            segment.attributes[change.attribute].committed = change.value;
            if (change.sets_policy()) segment.policy.unpack(change.value);
            break;
        case OperationType::kDeleteSegment:
            apply_deleted(segment, lsn);
            break;
        case OperationType::kMergeSegment:
            apply_merge(change, lsn);
            break;
        case OperationType::kConfigurePartition:
        case OperationType::kChangePartition:
        case OperationType::kObjectPlanned:
        case OperationType::kWindowTiered:
            break;  // handled above
    }
}

void SegmentTable::apply_location(const std::shared_ptr<Segment>& segment, std::size_t count, std::size_t bytes,
                                  Lsn lsn) {
    committed_ = lsn;
    bytes_ += bytes;
    for (; count > 0; --count) locate(segment, extents.take_front());
}

void SegmentTable::locate(const std::shared_ptr<Segment>& segment, const Extent& extent) {
    segment->locate(extent);
    if (std::exchange(segment->untiered, true)) return;
    untiered_.push_back(segment);
}

void SegmentTable::apply_append(TableChange& change) {
    Segment& segment = *change.segment;
    for (; change.extents > 0; --change.extents) locate(change.segment, extents.take_front());
    segment.attributes[change.attribute].committed = change.value;
    std::int64_t offset = segment.committed.length;
    for (; change.pieces > 0; --change.pieces) {
        const auto size = static_cast<std::int64_t>(pieces.front().bytes.size());
        segment.cache.append(offset, pieces.take_front());
        offset += size;
    }
    segment.committed.length += static_cast<std::int64_t>(change.data_bytes);
    segment.times.note(change.wall_ms, segment.visible_length());
    // After a truncation beyond the last extent, the extents do not reach the segment's end until the next append.
    MR_CHECK(change.data_bytes == 0 || segment.extents.end() == segment.committed.length);
}

void SegmentTable::release(const std::vector<TieredExtent>& dropped, std::int64_t start, Lsn lsn) {
    for (const TieredExtent& extent : dropped) {
        objects_.shrink(extent.object, extent.bytes_from(start), operation_ms_);
        objects_.release(extent.object, lsn);
    }
    released_ += dropped.size();
}

void SegmentTable::apply_truncated(Segment& segment, std::int64_t start_offset, Lsn lsn) {
    const std::int64_t before = std::exchange(segment.committed.start_offset, start_offset);
    segment.committed.length = std::max(segment.committed.length, start_offset);  // only an empty copy grows so
    segment.extents.drop_before(start_offset);
    segment.cache.drop_before(start_offset);
    damage_.on_truncated(segment.key, start_offset);
    release(segment.tiered.drop_before(start_offset), before, lsn);
    const TieredExtent* const cut = segment.tiered.find(start_offset);
    if (cut != nullptr && !MR_MUTANT("compaction.overlook_cut_extent"))
        objects_.shrink(cut->object, cut->bytes_from(before) - cut->bytes_from(start_offset), operation_ms_);
    end_sources(segment, TheirExtents::kReleased, lsn,
                [start_offset](const Segment& source) { return end_in_target(source) <= start_offset; });
}

void SegmentTable::apply_deleted(Segment& segment, Lsn lsn) {
    before_change(segment);
    segment.committed.deleted = true;
    if (segment.topic) forget_topic_segment();
    segment.extents.clear();
    segment.cache.clear();
    release(segment.tiered.drop_all(), segment.committed.start_offset, lsn);
    release_past(segment, 0, lsn);
    damage_.on_truncated(segment.key, INT64_MAX);
    end_sources(segment, TheirExtents::kReleased, lsn, [](const Segment&) { return true; });
    forget_name(segment);
    by_key_.remove(segment.key);
}

void SegmentTable::forget_name(const Segment& segment) {
    // A new segment may have the name already.
    const auto named = by_name_.find(segment.name);
    if (named != by_name_.end() && named->second.get() == &segment) by_name_.erase(named);
}

void SegmentTable::begin_at(LogPosition cursor, std::int64_t wall_ms) {
    cursor_ = cursor;
    committed_ = cursor.lsn;
    wall_ms_ = window_ms_ = wall_ms;
    const auto count = [this](ObjectId id, std::uint64_t bytes) {
        if (ObjectTable::Object* const object = objects_.find(id)) object->live_bytes += bytes;
    };
    by_key_.for_each([&count](const std::shared_ptr<Segment>& segment) { for_each_reference(*segment, count); });
    for (const auto& [id, use] : shelves_.uses()) count(id, use.bytes);
    for (const auto& [id, shelf] : shelves_.all()) {
        for (const ObjectId copy : shelf.place.copies) count(copy, shelf.live_bytes);
    }
}

void SegmentTable::reserve(std::size_t segments) {
    by_name_.reserve(segments);
    by_key_.reserve(segments);
}

bool SegmentTable::restore(const std::shared_ptr<Segment>& segment) {
    if (!segment->merged && !by_name_.emplace(segment->name, segment).second) return false;
    damage_.on_created(segment->name);
    return by_key_.add(segment);
}

std::vector<std::shared_ptr<const Segment>> SegmentTable::sorted_by_key() const {
    std::vector<std::shared_ptr<const Segment>> all;
    all.reserve(by_key_.size());
    by_key_.for_each([&all](const auto& segment) { all.push_back(segment); });
    return all;
}

void SegmentTable::trim_time_indexes(std::int64_t now_ms) {
    std::size_t total = 0;
    by_key_.for_each([&total](const auto& segment) {
        if (segment->visible_start() > 0) segment->times.drop_before(segment->first_position());
        total += segment->times.bytes();
    });
    // The limit grows with the number of segments, so that each can keep some marks.
    const std::size_t limit = std::max(kTimeIndexBytes, 256 * by_key_.size());
    if (total <= limit) return;
    // Start with more detail than last time. Thin to well below the limit, so that thinning is rare.
    for (std::int64_t detail = 2 * time_detail_; total > limit / 4 * 3 && detail > 0; detail /= 2) {
        total = 0;
        by_key_.for_each([&](const auto& segment) {
            segment->times.thin(now_ms, detail);
            total += segment->times.bytes();
        });
        time_detail_ = detail;
    }
}

void SegmentTable::wake_readers() {
    for (const auto& [name, segment] : by_name_) segment->waiting_readers.wake_all();
    // A segment whose deletion was admitted may have lost its name to a new one.
    by_key_.for_each([](const auto& segment) { segment->waiting_readers.wake_all(); });
}

void SegmentTable::forget_cached() {
    by_key_.for_each([](const auto& segment) { segment->cache.clear(); });
    extents.clear();
    pieces.clear();
}

}  // namespace millrace::container
