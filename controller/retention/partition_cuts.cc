// SPDX-License-Identifier: Apache-2.0
#include "controller/retention/partition_cuts.h"

#include <algorithm>
#include <ranges>

#include "common/runtime/at_once.h"
#include "controller/retention/topic_facts.h"
#include "controller/store/records.h"
#include "controller/store/topics.h"

namespace millrace::controller::retention {

namespace {

// How far a reader at the cut has come in the segment; Query::kAll if it has finished it.
std::int64_t position_in(const stream::Cut& cut, const stream::Segment& segment) {
    if (cut.reading(segment) == stream::Reading::kDone) return Query::kAll;
    const auto entry = std::ranges::lower_bound(cut.entries(), segment.id, {},
                                                [](const stream::CutEntry& one) { return one.segment.id; });
    return entry != cut.entries().end() && entry->segment.id == segment.id ? std::max<std::int64_t>(entry->offset, 0)
                                                                           : 0;
}

}  // namespace

Deadline PartitionCuts::deadline() const { return Deadline::after(clock_, kQueryTimeout); }

Task<Result<std::int64_t>> PartitionCuts::ask_segment(SegmentId segment, Query query) {
    return segments_.query_partition(segment_name(name_, segment), query, deadline());
}

Task<Result<std::int64_t>> PartitionCuts::ask(std::size_t index, Query::Kind kind, std::int64_t number) {
    return ask_segment(partitions_[index].current, {kind, std::max<std::int64_t>(number, 0)});
}

Task<Result<void>> PartitionCuts::for_each(std::function<Task<Result<void>>(std::size_t)> work) {
    const Executor executor = co_await this_executor();
    co_return co_await for_each_at_once(executor, partitions_.size(), work, kPartitionsAtOnce);
}

Task<Result<void>> PartitionCuts::load() {
    MR_CO_TRY(head_, co_await store::accepted_cut(store_, name_, stream_, stream_->record.head()));
    MR_CO_TRY(kept_, co_await store::kept_segments(store_, name_, stream_, *head_));
    for (const SegmentId id : store::segment_for_each_partition(stream_->record))
        partitions_.push_back({.current = id});
    starts_.resize(partitions_.size());
    const store::PartitionIndex index{stream_->record.topic()};
    for (const stream::Segment& segment : kept_) {
        if (index.is_barrier(segment)) {
            barriers_.push_back(segment);
            positions_[segment.id] = Query::kAll;
            continue;
        }
        Partition& partition = partitions_[static_cast<std::size_t>(index.of(segment))];
        (index.is_in_prelude(segment) ? partition.prelude : partition.segments).push_back(segment);
    }
    store::PreludeList list{store_, name_, stream_->record.topic()};
    for (int number = 0; Partition& partition : partitions_)
        MR_CO_TRY_VOID(co_await load_parts(list, number++, partition));
    co_return ok();
}

Task<Result<void>> PartitionCuts::load_parts(store::PreludeList& list, int number, Partition& partition) {
    if (partition.prelude.empty()) co_return ok();
    const auto listed = co_await list.from(number, 0, 0, store::kPreludeSegmentsMax);
    // A truncation is the way to get rid of a damaged list.
    partition.has_lost_parts = !listed;
    if (!listed) co_return listed.error().is(ErrorCode::kCorrupt) ? ok() : listed.error();
    for (const records::PreludeSegmentRecord& one : *listed) {
        const auto segment = std::ranges::lower_bound(partition.prelude, SegmentId{one.id()}, {}, &stream::Segment::id);
        if (segment == partition.prelude.end() || segment->id.value != one.id()) continue;
        const std::int64_t from = std::max(one.begin(), position_in(*head_, *segment));
        if (from < one.end())
            partition.parts.push_back({{*segment, from, one.end()}, one.offset() + from - one.begin()});
    }
    co_return ok();
}

const PartitionCuts::PreludePart* PartitionCuts::part_at(std::size_t index, std::int64_t offset) const {
    const std::vector<PreludePart>& parts = partitions_[index].parts;
    const auto part = std::ranges::upper_bound(parts, offset, {}, &PreludePart::end_offset);
    return part == parts.end() ? nullptr : &*part;
}

std::int64_t PartitionCuts::prelude_offset_at(std::size_t index, const stream::Cut& cut) const {
    const Partition& partition = partitions_[index];
    const auto is_unfinished = [&cut](const stream::Segment& one) { return position_in(cut, one) != Query::kAll; };
    if (partition.has_lost_parts && std::ranges::any_of(partition.prelude, is_unfinished)) return kKeepAll;
    for (const auto& [span, offset] : partition.parts) {
        const std::int64_t position = std::max(position_in(cut, span.segment), span.from);
        if (position < span.to) return offset + position - span.from;
    }
    return record_of(index).first_offset();
}

std::int64_t PartitionCuts::prelude_bytes_from(std::size_t index, std::int64_t offset) const {
    std::int64_t bytes = 0;
    for (const PreludePart& part : partitions_[index].parts)
        bytes += part.end_offset() - std::clamp(offset, part.offset, part.end_offset());
    return bytes;
}

std::int64_t PartitionCuts::prelude_offset_leaving(std::size_t index, std::int64_t bytes) const {
    for (const PreludePart& part : std::views::reverse(partitions_[index].parts)) {
        if (part.end_offset() - part.offset >= bytes) return part.end_offset() - bytes;
        bytes -= part.end_offset() - part.offset;
    }
    return kKeepAll;
}

Task<std::int64_t> PartitionCuts::event_begin(std::size_t index, std::int64_t offset, CutFinder& finder) const {
    const PreludePart* const part = part_at(index, offset);
    if (part == nullptr || offset <= part->offset) co_return offset;
    co_return part->offset + co_await finder.whole_events(part->span, offset - part->offset);
}

Task<Result<std::int64_t>> PartitionCuts::offset_at(std::size_t index, const stream::Cut& cut, std::int64_t stable,
                                                    bool is_read) {
    const std::int64_t lowest = record_of(index).first_offset();
    if (const std::int64_t in_prelude = prelude_offset_at(index, cut); in_prelude < lowest) co_return in_prelude;
    std::int64_t offset = std::max(stable, lowest);
    std::optional<StreamEpoch> last;  // the segments of later epochs have only higher offsets
    for (const stream::Segment& segment : partitions_[index].segments) {
        if (last && segment.id.epoch() > *last) break;
        const std::int64_t position = position_in(cut, segment);
        if (position == Query::kAll) continue;
        MR_CO_TRY(std::int64_t first, co_await ask_segment(segment.id, {Query::Kind::kFirstKept, position, offset}));
        if (first == Query::kCleaned && is_read && position > position_in(*head_, segment)) {
            // The next byte belongs to the same event, and lies in the tail if that event does.
            MR_CO_TRY(first, co_await ask_segment(segment.id, {Query::Kind::kFirstKept, position + 1, offset}));
        }
        if (first == Query::kYounger)
            last = segment.id.epoch();
        else
            offset = std::clamp(first, lowest, offset);
    }
    co_return offset;
}

Task<Result<void>> PartitionCuts::take(std::size_t index, std::int64_t offset, std::int64_t start) {
    const Partition& partition = partitions_[index];
    const std::int64_t lowest = record_of(index).first_offset();
    std::map<SegmentId, std::int64_t> positions;
    if (offset < lowest) {
        const PreludePart* const part = part_at(index, offset);
        if (offset == kKeepAll || part == nullptr) co_return ok();
        for (const stream::Segment& segment : partition.prelude) {
            if (segment.id < part->span.segment.id) positions_[segment.id] = Query::kAll;
        }
        positions_[part->span.segment.id] = part->span.from + std::max<std::int64_t>(offset - part->offset, 0);
        co_return ok();
    }
    std::optional<StreamEpoch> last;
    for (const stream::Segment& segment : partition.segments) {
        if (last && segment.id.epoch() > *last) break;
        MR_CO_TRY(const std::int64_t position,
                  co_await ask_segment(segment.id, {Query::Kind::kPositionOf, offset, offset}));
        if (position == Query::kYounger) last = segment.id.epoch();
        if (position > position_in(*head_, segment)) positions[segment.id] = position;
    }
    const bool raises_start = offset > std::max(start, lowest);
    if (raises_start || !positions.empty()) starts_[index] = offset;
    raises_a_start_ = raises_a_start_ || raises_start;
    for (const stream::Segment& segment : partition.prelude) positions[segment.id] = Query::kAll;
    positions_.merge(positions);
    co_return ok();
}

void PartitionCuts::hold(std::size_t index, const stream::Cut& cut) {
    for (const auto* const segments : {&partitions_[index].prelude, &partitions_[index].segments, &barriers_}) {
        for (const stream::Segment& segment : *segments) {
            if (position_in(cut, segment) != Query::kAll) held_.insert(segment.id);
        }
    }
}

Task<Result<void>> PartitionCuts::plan(records::StreamRecord& record, Deletable also, bool always) {
    const Deletable deletable = [&](const stream::Segment& segment) {
        const auto taken = positions_.find(segment.id);
        // A position in a request says nothing about a barrier.
        const bool is_named = also && std::ranges::count(barriers_, segment.id, &stream::Segment::id) == 0;
        const stream::Deletable named = is_named ? also(segment) : stream::Deletable{};
        if (taken == positions_.end() || named.position >= taken->second) return named;
        return stream::Deletable{taken->second, taken->second == Query::kAll && !held_.contains(segment.id)};
    };
    records::StreamCutRecord moved;
    for (stream::CutEntry entry :
         stream::advance_head(*head_, kept_, store::to_epoch(stream_->record.current()), deletable)) {
        if (entry.offset == Query::kAll) {
            MR_CO_TRY(entry.offset, co_await segments_.length(segment_name(name_, entry.segment.id), deadline()));
        }
        moved.add_segments(entry.segment.id.value);
        moved.add_offsets(entry.offset);
    }
    MR_CO_TRY(const stream::Cut cut, co_await store::find_cut(store_, name_, stream_, moved));
    if (!always && !raises_a_start_ && head_->at_or_after(cut)) co_return ok();
    store::begin_truncation(record, std::move(moved));
    if (std::ranges::max(starts_) > 0) record.mutable_truncate()->mutable_starts()->Add(starts_.begin(), starts_.end());
    co_return ok();
}

}  // namespace millrace::controller::retention
