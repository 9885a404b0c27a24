// SPDX-License-Identifier: Apache-2.0
#include "server/recovery/topic_salvage.h"

#include <algorithm>

#include "common/runtime/mutant.h"
#include "segmentstore/state/frame_walks.h"
#include "segmentstore/state/topic_change.h"
#include "server/recovery/intact_run.h"

namespace millrace::recovery {

namespace {

using container::EventPosition;
using container::RecordOffset;
using container::SegmentFrames;
using container::SegmentKey;
using container::SnapshotSegment;
using container::StoredPosition;
using container::TieredExtent;
using container::TopicCut;
using container::TopicRole;

// Returns the segment's end without the ends of transactions that the recovery has added.
container::TopicPlace kept_end(SegmentKey key, ContainerImage& image) {
    const auto found = image.before_ends.find(key);
    if (found == image.before_ends.end() || MR_MUTANT("recover.cut_passes_added_ends"))
        return image.topics.find(key)->end;
    return found->second;
}

// The next owner deletes a front that this drops.
void raise_start(SegmentKey key, container::TopicPlace frame, EventPosition position, ContainerImage& image) {
    SegmentFrames& frames = *image.topics.find(key);
    // A later commit may need earlier batches. The cleaner finishes the cut.
    const bool keeps_batches = frames.has_transactions && frame != frames.end;
    if (keeps_batches) frame = frames.start.frame;
    const SegmentFrames* const front = image.topics.find(frames.front);
    const bool keeps_front = position < frame.event || (keeps_batches && front != nullptr && front->has_transactions);
    // An added end may lie above records of other segments that no truncation has passed.
    const RecordOffset passed = std::min(frame.offset, kept_end(key, image).offset);
    const TopicCut cut{frame, position, keeps_front ? frames.start.offset : std::max(frames.start.offset, passed)};
    frames.front_times.is_uncut = false;
    frames.truncate({frames.truncations + 1, cut, keeps_front ? frames.front : SegmentKey{}, frames.front_times});
    image.topics.partitions.follow(key, frames, {}, image.wall_ms);
}

// A fetch steps over lost offsets. A higher start would hide the older records of the partition's other segments too.
void keep_older_records(const container::Partition& partition, const container::SnapshotTopics& before,
                        container::SnapshotTopics& topics) {
    if (MR_MUTANT("recover.lost_head_hides_other_segments")) return;
    RecordOffset oldest = container::kNoOffset;
    for (const SegmentKey key : partition.segments) {
        const SegmentFrames& frames = topics.segments.at(key);
        if (frames.start.frame != frames.end || frames.front != SegmentKey{})
            oldest = std::min(oldest, frames.start.offset);
    }
    for (const SegmentKey key : partition.segments) {
        TopicCut& start = topics.segments.at(key).start;
        if (start != before.segments.at(key).start)
            start.offset = std::min(start.offset, std::max(oldest, partition.start));
    }
}

void create_partition_segment(const controller::backup::SegmentState& state, const SnapshotSegment& row,
                              ContainerImage& image) {
    const PartitionSpec& spec = *state.policy.partition;
    const container::Partition* const partition =
        image.topics.partitions.find(container::partition_name(row.name, spec));
    // A start above the first offset would hide the prelude, so such a partition gets the gap afterwards.
    const bool follows_prelude = partition == nullptr && spec.first_offset > 0;
    const RecordOffset first = partition != nullptr
                                   ? partition->end
                                   : RecordOffset{follows_prelude ? spec.first_offset : image.first_new_offset};
    const container::TopicChange creation{
        .type = container::OperationType::kCreateSegment,
        .creation = {TopicRole::kPartition, spec, {StoredPosition{0}, EventPosition{state.length}, first, 0}}};
    apply_topic_change(creation, image.wall_ms, {row.key, row.name, image.topics.segments[row.key]},
                       image.topics.partitions);
    if (follows_prelude && image.first_new_offset > 0)
        image.topics.partitions.skip_to(container::partition_name(row.name, spec),
                                        RecordOffset{offset_behind_gap(first.number(), image.wall_ms)});
}

}  // namespace

Task<Result<KeptFrames>> recount_topics(const RowSource& source, container::Snapshot& snapshot,
                                        const container::SnapshotTopics& topics,
                                        const std::set<container::SegmentKey>& uncut) {
    KeptFrames kept;
    std::set<SegmentKey> fronts;
    const std::set<container::ObjectId> none;
    // A front has a higher key than its segment.
    for (const SnapshotSegment& row : snapshot.segments) {
        const auto found = topics.segments.find(row.key);
        if (found == topics.segments.end() || row.merged || found->second.role == TopicRole::kLargeEvent) continue;
        if (found->second.role == TopicRole::kFront && !fronts.contains(row.key)) continue;
        const auto [begin, end] = longest_intact_range(row, uncut.contains(row.key) ? none : source.missing);
        Result<SegmentFrames> frames = co_await container::keep_frames(found->second, StoredPosition{begin},
                                                                       StoredPosition{end}, source.reader_of(row));
        if (!frames) co_return std::move(frames).error().while_doing("segment '" + row.name + "'");
        fronts.insert(frames->front);
        kept.emplace(row.key, std::move(*frames));
    }
    for (auto& [key, frames] : kept) {
        if (frames.front == SegmentKey{}) continue;
        const auto front = kept.find(frames.front);
        const bool is_intact = front != kept.end() && front->second == topics.segments.at(frames.front);
        // Offsets may have gaps, but the event positions of a front must reach those of its segment.
        if (is_intact ||
            (front != kept.end() && frames.start.event >= frames.start.frame.event && !front->second.has_transactions))
            continue;
        const TopicCut& start = frames.start;
        frames.truncate(
            {frames.truncations + 1,
             {start.frame, std::max(start.event, start.frame.event), std::max(start.offset, start.frame.offset)},
             {},
             {.skipped_until = frames.front_times.skipped_until}});
    }
    for (const SnapshotSegment& row : snapshot.segments) {
        const auto found = kept.find(row.key);
        if (found == kept.end() || found->second.role != TopicRole::kPartition) continue;
        SegmentFrames& frames = found->second;
        const SegmentFrames& before = topics.segments.at(row.key);
        if (!frames.has_transactions || (frames.start.frame == before.start.frame && frames.front == before.front) ||
            MR_MUTANT("recover.broken_commits_stay"))
            continue;
        if (frames.start.frame != before.start.frame && kept.contains(frames.front) &&
            kept.at(frames.front).has_transactions)
            frames.front = {};
        MR_CO_TRY(const EventPosition readable, co_await after_broken_commits(frames, source.reader_of(row)));
        if (readable > frames.start.event) frames.start.event = frames.front_times.skipped_until = readable;
    }
    // A cleaned range counts only while it ends at the start. Readers report the part that its front does not list.
    for (auto& [key, frames] : kept) {
        if (frames.front != SegmentKey{} && topics.segments.at(key).has_cleaned_range() &&
            !MR_MUTANT("recover.lost_head_hides_cleaned_records"))
            frames.front_times.cleaned_until = frames.start.event;
    }
    std::erase_if(snapshot.segments, [&](const SnapshotSegment& row) {
        const auto found = topics.segments.find(row.key);
        return found != topics.segments.end() && found->second.role == TopicRole::kFront && !kept.contains(row.key);
    });
    co_return kept;
}

void fit_row(const SegmentFrames& frames, SnapshotSegment& row) {
    row.start_offset = frames.start.frame.stored.number();
    row.length = row.tiered_end = frames.end.stored.number();
    std::erase_if(row.extents, [&row](const TieredExtent& one) {
        return row.start_offset == row.length || one.end() <= row.start_offset || one.offset >= row.length;
    });
}

std::size_t settle_partitions(const container::SnapshotTopics& before, bool is_whole, std::int64_t now_ms,
                              ContainerImage& image) {
    container::SnapshotTopics& topics = image.topics;
    const bool needs_gaps = !is_whole && !MR_MUTANT("recover.offsets_are_reused");
    image.first_new_offset = needs_gaps ? offset_behind_gap(0, now_ms) : 0;
    std::size_t gaps = 0;
    for (const auto& [name, partition] : before.partitions.all()) {
        keep_older_records(partition, before, topics);
        bool is_cut = false;
        for (const SegmentKey key : partition.segments) {
            const SegmentFrames& frames = topics.segments.at(key);
            is_cut = is_cut || frames.end != before.segments.at(key).end;
            if (frames.start != before.segments.at(key).start) topics.partitions.follow(key, frames, {}, image.wall_ms);
        }
        // A sealed partition has given out all its offsets.
        const bool may_have_grown = needs_gaps && !partition.open.empty();
        if (may_have_grown) ++gaps;
        const RecordOffset behind{offset_behind_gap(partition.end.number(), now_ms)};
        if (may_have_grown || is_cut) topics.partitions.skip_to(name, may_have_grown ? behind : partition.end);
    }
    return gaps;
}

std::optional<PartitionSpec> spec_of(const container::SnapshotTopics& topics, SegmentKey key) {
    const auto found = topics.segments.find(key);
    if (found == topics.segments.end() || found->second.role != TopicRole::kPartition) return std::nullopt;
    PartitionSpec spec = topics.partitions.find(found->second.partition)->spec;
    spec.segment_keys = found->second.keys;
    return spec;
}

bool merge_frames(SnapshotSegment& parent, const SnapshotSegment& source, std::int64_t time_ms, ContainerImage& image) {
    SegmentFrames* const frames = image.topics.find(parent.key);
    const SegmentFrames* const merged = image.topics.find(source.key);
    if (container::topic_merge_problem(frames, merged) != nullptr) return false;
    if (frames == nullptr || source.length == 0) return true;
    image.before_ends.erase(parent.key);
    ByteBuffer stamp;
    container::encode_stamp_frame(image.topics.partitions.find(frames->partition)->end,
                                  std::max<std::int64_t>(time_ms, 0), stamp);
    frames->advance(container::parse_frame(stamp.view()).value(), time_ms);
    frames->adopt(*merged, time_ms);
    image.topics.partitions.follow(parent.key, *frames, {}, image.wall_ms);
    const std::int64_t stamp_at = std::exchange(parent.length, parent.length + std::ssize(stamp));
    image.added[parent.key].emplace(stamp_at, std::move(stamp));
    return true;
}

Task<Result<void>> find_raised_starts(storage::ObjectStorage& storage, ContainerId id,
                                      const controller::backup::SegmentStates& states, ContainerImage& image) {
    const RowSource source{storage, id, nullptr, image.damaged};
    for (const SnapshotSegment& row : image.segments) {
        SegmentFrames* const frames = image.topics.find(row.key);
        const auto state =
            frames != nullptr && frames->role == TopicRole::kPartition ? states.find(row.name) : states.end();
        if (state == states.end()) continue;
        const EventPosition start{state->second.start};
        if (start <= frames->start.event || start >= frames->end.event || start > kept_end(row.key, image).event)
            continue;
        const Result<container::TopicPlace> frame =
            co_await container::find_frame(*frames, start, source.reader_of(row));
        if (!frame) co_return Error{frame.error()}.while_doing("segment '" + row.name + "'");
        raise_start(row.key, *frame, start, image);
    }
    co_return ok();
}

bool apply_topic_state(const controller::backup::SegmentState& state, SnapshotSegment& row, ContainerImage& image) {
    if (state.is_new && state.policy.partition) create_partition_segment(state, row, image);
    SegmentFrames* const frames = image.topics.find(row.key);
    if (frames == nullptr) return false;
    if (frames->role == TopicRole::kPartition) {
        if (state.policy.partition)
            image.topics.partitions.configure(frames->partition, state.policy.partition->settings);
        const EventPosition start{state.start};
        // The truncation may lie beyond the bytes that remain.
        if (start > kept_end(row.key, image).event) frames->end.event = start;
        if (start > frames->start.event)
            raise_start(row.key, start == frames->end.event ? frames->end : frames->start.frame, start, image);
    }
    fit_row(*frames, row);
    return true;
}

}  // namespace millrace::recovery
