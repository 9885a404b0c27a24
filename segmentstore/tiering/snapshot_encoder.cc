// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/tiering/snapshot_encoder.h"

#include <algorithm>
#include <utility>

#include "common/runtime/mutant.h"
#include "segmentstore/state/past_peaks.h"
#include "segmentstore/state/topic_snapshot.h"
#include "segmentstore/tiering/snapshot_row.h"

namespace millrace::tiering {

namespace {

void fill_row(const container::Segment& segment, container::Lsn committed, container::SnapshotSegment& row) {
    row.key = segment.key;
    row.name = segment.name;
    row.policy = segment.policy;
    row.sealed = segment.committed.sealed;
    row.length = segment.committed.length;
    row.start_offset = segment.committed.start_offset;
    row.last_modified_ms = segment.committed.last_modified_ms;
    // The snapshot excludes uncommitted operations.
    row.newest = std::min(segment.admitted.newest, committed);
    row.tiered_end = segment.tiered.end();
    row.attributes.clear();
    for (const auto& [id, attribute] : segment.attributes) {
        const std::int64_t value =
            MR_MUTANT("container.snapshot_admitted_attributes") ? attribute.value : attribute.committed;
        // An entry without a value hides the value in a past run.
        const bool hides = !segment.past.empty() && !MR_MUTANT("compaction.snapshot_without_removals");
        if (value != container::kNoAttributeValue || hides) row.attributes.emplace_back(id, value);
    }
    std::sort(row.attributes.begin(), row.attributes.end());
    row.extents = segment.tiered.extents();
    row.times = segment.times;
    row.merged = segment.merged;
    row.past = segment.past;
    row.parts.clear();
    if (segment.topic) container::add_topic_part(segment, row);
}

std::vector<container::SnapshotPart> body_parts(const container::SegmentTable& table) {
    std::vector<container::SnapshotPart> parts;
    if (!table.shelves().empty()) parts.push_back({container::kShelvesPart, table.shelves().encode()});
    container::add_topic_part(table, parts);
    return parts;
}

}  // namespace

container::SnapshotSegment snapshot_row(const container::Segment& segment, container::Lsn committed) {
    container::SnapshotSegment row;
    fill_row(segment, committed, row);
    return row;
}

std::shared_ptr<container::Segment> segment_of(const container::SegmentTable& table, container::SnapshotSegment& row) {
    auto segment = table.make(row.name, row.key, row.policy);
    segment->admitted = {row.length, row.start_offset, row.sealed, false, row.last_modified_ms, row.newest};
    segment->committed = {true, row.length, row.start_offset, row.sealed, false, row.last_modified_ms};
    if (!row.attributes.empty()) segment->attributes.reserve(row.attributes.size());
    for (const auto& [id, value] : row.attributes) segment->attributes[id] = {value, value, 0, {}};
    segment->tiered.restore(std::move(row.extents), row.tiered_end);
    segment->times = std::move(row.times);
    segment->merged = row.merged;
    segment->past = std::move(row.past);
    segment->extents.restart_at(row.tiered_end);
    return segment;
}

Result<container::Shelves> shelves_of(const container::Snapshot& snapshot) {
    const auto part = std::ranges::find(snapshot.parts, container::kShelvesPart, &container::SnapshotPart::type);
    if (part == snapshot.parts.end()) return container::Shelves{};
    return container::Shelves::decode(as_bytes(part->bytes));
}

SnapshotEncoder::SnapshotEncoder(container::SegmentTable& table, container::LogPosition cursor, std::uint32_t version)
    : table_{table},
      head_{.lsn = table.committed(),
            .cursor = cursor,
            .wall_ms = table.wall_ms(),
            .segments = table.by_key().size(),
            .objects = table.objects().objects().size(),
            .version = version} {
    // The head precedes the rows, so a topic's segment gives the body a part too.
    const std::vector<container::SnapshotPart> parts = body_parts(table);
    if (!parts.empty()) head_.version = std::max(version, container::kPartedSnapshotVersion);
    for (const auto& [id, object] : table_.objects().objects()) encode_snapshot_object(object, objects_);
    if (head_.version >= container::kPartedSnapshotVersion) encode_snapshot_parts(parts, objects_);
    table_.set_watcher(this);
}

SnapshotEncoder::~SnapshotEncoder() { table_.set_watcher(nullptr); }

void SnapshotEncoder::before_change(const container::Segment& segment) {
    if (done_ || segment.committed.deleted || segment.key < next_key_) return;
    const auto [row, is_first_change] = saved_.try_emplace(segment.key);
    if (is_first_change && segment.committed.exists) encode_row(segment, row->second);
}

void SnapshotEncoder::encode_row(const container::Segment& segment, ByteBuffer& out) {
    fill_row(segment, head_.lsn, row_);
    if (head_.version >= container::kPartedSnapshotVersion) container::add_peaks_part(table_.digests(), row_);
    encode_snapshot_segment(row_, out, head_.version);
    ++rows_;
}

bool SnapshotEncoder::take_saved(container::SegmentKey last, ByteBuffer& out) {
    bool found = false;
    for (auto row = saved_.begin(); row != saved_.end() && row->first <= last; row = saved_.erase(row)) {
        out.append(row->second.view());
        found = row->first == last;
    }
    return found;
}

ByteBuffer SnapshotEncoder::next_piece(std::size_t bytes) {
    ByteBuffer piece;
    if (!std::exchange(begun_, true)) encode_snapshot_head(head_, piece);
    bool is_full = false;
    table_.by_key().visit_from(next_key_, [&](const std::shared_ptr<container::Segment>& segment) {
        if (!take_saved(segment->key, piece)) encode_row(*segment, piece);
        next_key_ = container::SegmentKey{segment->key.number() + 1};
        is_full = piece.size() >= bytes;
        return !is_full;
    });
    if (is_full) return piece;
    // The remaining rows belong to segments that were deleted meanwhile.
    take_saved(container::SegmentKey{UINT64_MAX}, piece);
    MR_CHECK(rows_ == head_.segments);
    piece.append(objects_.view());
    done_ = true;
    return piece;
}

}  // namespace millrace::tiering
