// SPDX-License-Identifier: Apache-2.0
#include "server/recovery/lost_extents.h"

#include <algorithm>
#include <utility>

#include "segmentstore/container/transient.h"
#include "segmentstore/groups/group_log.h"
#include "segmentstore/state/damage.h"

namespace millrace::recovery {

namespace {

using container::IndexMark;
using container::RecordOffset;
using container::SegmentFrames;
using container::SegmentKey;
using container::SnapshotSegment;
using container::StoredPosition;
using container::TieredExtent;
using StoredRange = std::pair<std::int64_t, std::int64_t>;

// Whether a server can later accept the loss of these extents.
bool is_acceptable(const SnapshotSegment& row, bool is_topic, const std::vector<TieredExtent>& lost) {
    if (row.merged || !transaction_of(row.name).empty() || std::ranges::any_of(lost, &TieredExtent::is_page))
        return false;
    return is_topic || !container::is_internal_name(row.name) || row.name == kafka::groups::kGroupSegment;
}

container::TopicPlace mark_before(const SegmentFrames& frames, StoredPosition position) {
    const auto mark = std::ranges::upper_bound(frames.marks, position, {}, &IndexMark::end);
    return mark == frames.marks.end() ? frames.end : mark->begin;
}

class UncutChoice {
public:
    UncutChoice(const container::Snapshot& snapshot, const container::SnapshotTopics& topics, const LostExtents& lost)
        : topics_{topics}, lost_{lost} {
        for (const SnapshotSegment& row : snapshot.segments) {
            const bool is_topic = topics.segments.contains(row.key);
            const StoredPosition end{std::max(row.tiered_end, row.start_offset)};
            if (is_topic && end.number() < row.length) {
                new_ends_[row.key] = end;
                // The recovery finds the last whole frame by a walk from the last mark.
                if (has_loss_after(row.key, mark_before(topics.segments.at(row.key), end).stored)) continue;
            }
            if (!lost.contains(row.key) || is_acceptable(row, is_topic, lost.at(row.key))) uncut_.insert(row.key);
        }
    }

    std::set<SegmentKey> take() && {
        for (const auto& [name, partition] : topics_.partitions.all()) {
            if (!hides_transactions(partition)) continue;
            for (const SegmentKey key : partition.segments) {
                if (lost_.contains(key)) uncut_.erase(key);
            }
        }
        return std::move(uncut_);
    }

private:
    bool has_loss_after(SegmentKey key, StoredPosition position) const {
        return lost_.contains(key) && lost_.at(key).back().end() > position.number();
    }

    // Whether end_transactions() would meet a lost extent, and so miss the batches and ends behind it.
    bool hides_transactions(const container::Partition& partition) const {
        const auto has_transactions = [this](SegmentKey key) { return topics_.segments.at(key).has_transactions; };
        if (std::ranges::none_of(partition.segments, has_transactions)) return false;
        RecordOffset lowest_end = container::kNoOffset;
        for (const SegmentKey key : partition.segments) {
            if (!uncut_.contains(key)) return true;
            const auto end = new_ends_.find(key);
            if (end == new_ends_.end()) continue;
            const SegmentFrames& frames = topics_.segments.at(key);
            if (has_loss_after(key, mark_before(frames, first_unended(partition, key, frames, end->second)).stored))
                return true;
            lowest_end = std::min(lowest_end, mark_before(frames, end->second).offset);
        }
        if (lowest_end == container::kNoOffset || partition.segments.size() == 1) return false;
        return std::ranges::any_of(partition.segments, [&](SegmentKey key) {
            if (!lost_.contains(key)) return false;
            const SegmentFrames& frames = topics_.segments.at(key);
            const auto behind = std::ranges::find_if(
                frames.marks, [&](const IndexMark& mark) { return !has_loss_after(key, mark.begin.stored); });
            return (behind == frames.marks.end() ? frames.end : behind->begin).offset + kBlockOffsets > lowest_end;
        });
    }

    const container::SnapshotTopics& topics_;
    const LostExtents& lost_;
    std::map<SegmentKey, StoredPosition> new_ends_;  // of the topics' segments that lose an untiered tail
    std::set<SegmentKey> uncut_;
};

std::vector<StoredRange> join_lost(const std::vector<TieredExtent>& lost, std::int64_t start) {
    std::vector<StoredRange> ranges;
    for (const TieredExtent& extent : lost) {
        if (ranges.empty() || ranges.back().second != extent.offset)
            ranges.emplace_back(std::max(start, extent.offset), 0);
        ranges.back().second = extent.end();
    }
    return ranges;
}

// A lost frame took its offsets with it, so this names those of the nearest frames that can be found.
Task<Result<std::string>> offsets_around(const SegmentFrames& frames, StoredRange range, container::ReadStored read) {
    MR_CO_TRY(const SegmentFrames before,
              co_await keep_frames(frames, frames.start.frame.stored, StoredPosition{range.first}, read));
    MR_CO_TRY(const SegmentFrames after,
              co_await keep_frames(frames, StoredPosition{range.second}, frames.end.stored, read));
    co_return "records between offsets " + to_string(before.end.offset) + " and " + to_string(after.start.frame.offset);
}

// The user's segment to which a front belongs, or else the row itself.
const SnapshotSegment& visible_row(const SnapshotSegment& row, ContainerImage& image) {
    if (!container::is_internal_name(row.name)) return row;
    const auto owner = std::ranges::find_if(image.segments, [&](const SnapshotSegment& one) {
        const SegmentFrames* const frames = image.topics.find(one.key);
        return frames != nullptr && frames->front == row.key;
    });
    return owner == image.segments.end() ? row : *owner;
}

void mark_damaged(const std::set<container::ObjectId>& objects, ContainerImage& image) {
    std::set<std::string> names;
    for (const container::ObjectId id : objects) names.insert(container::note_of(id));
    for (const SnapshotSegment& row : image.segments) names.erase(row.name);
    for (const std::string& name : names) add_empty_row(name, image);
}

}  // namespace

Task<Result<LostExtents>> find_lost_extents(const RowSource& source, const container::Snapshot& snapshot) {
    LostExtents lost;
    for (const SnapshotSegment& row : snapshot.segments) {
        const container::ReadStored read = source.reader_of(row);
        for (const TieredExtent& extent : row.extents) {
            if (!source.missing.contains(extent.object)) continue;
            MR_CO_TRY(const Bytes bytes, co_await read(StoredPosition{extent.offset}));
            if (bytes.empty()) lost[row.key].push_back(extent);
        }
    }
    co_return lost;
}

std::set<SegmentKey> choose_uncut(const container::Snapshot& snapshot, const container::SnapshotTopics& topics,
                                  const LostExtents& lost) {
    return UncutChoice{snapshot, topics, lost}.take();
}

Task<Result<void>> report_lost_extents(const RowSource& source, const LostExtents& lost, SalvagedContainer& into) {
    ContainerImage& image = into.image;
    std::set<container::ObjectId> objects;
    for (const SnapshotSegment& row : image.segments) {
        if (!lost.contains(row.key) || !into.uncut.contains(row.key)) continue;
        for (const TieredExtent& extent : lost.at(row.key)) objects.insert(extent.object);
        const SnapshotSegment& visible = visible_row(row, image);
        const std::size_t slash = visible.name.rfind('/');
        const std::string subject = slash == std::string::npos ? "container " + to_string(source.id)
                                                               : "stream " + visible.name.substr(0, slash);
        if (into.states.contains(visible.name)) into.states.at(visible.name).complete_ms = 0;
        for (const StoredRange& range : join_lost(lost.at(row.key), row.start_offset)) {
            into.lost_bytes += range.second - range.first;
            std::string text = "segment " + visible.name + " has lost bytes " + std::to_string(range.first) + " to " +
                               std::to_string(range.second);
            if (const std::optional<PartitionSpec> spec = spec_of(image.topics, visible.key)) {
                MR_CO_TRY(const std::string offsets,
                          co_await offsets_around(*image.topics.find(row.key), range, source.reader_of(row)));
                text = "partition " + std::to_string(spec->index) + " has lost " + offsets;
            }
            into.findings.push_back({subject, std::move(text)});
        }
    }
    if (objects.empty()) co_return ok();
    into.complete_ms = 0;
    into.findings.push_back({"container " + to_string(source.id),
                             "readers fail at these losses until you restore the missing or damaged objects, or run "
                             "'millrace storage accept-loss' after the recovery"});
    mark_damaged(objects, image);
    co_return ok();
}

}  // namespace millrace::recovery
