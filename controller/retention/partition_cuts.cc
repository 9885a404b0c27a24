// SPDX-License-Identifier: Apache-2.0
#include "controller/retention/partition_cuts.h"

#include <algorithm>

#include "common/runtime/at_once.h"
#include "controller/store/records.h"
#include "controller/store/topics.h"

namespace millrace::controller::retention {

namespace {

constexpr std::chrono::seconds kQueryTimeout{30};
// A round visits 64 topics at once, and a store reads for four queries of a connection at a time.
constexpr std::size_t kPartitionsAtOnce = 8;

}  // namespace

std::int64_t position_in(const stream::Cut& cut, const stream::Segment& segment) {
    if (cut.reading(segment) == stream::Reading::kDone) return Query::kAll;
    const auto entry = std::ranges::lower_bound(cut.entries(), segment.id, {},
                                                [](const stream::CutEntry& one) { return one.segment.id; });
    return entry != cut.entries().end() && entry->segment.id == segment.id ? std::max<std::int64_t>(entry->offset, 0)
                                                                           : 0;
}

std::int64_t Reach::in_prelude(SegmentId segment) const {
    if (offset >= 0) return Query::kAll;
    const auto found = prelude.find(segment);
    return found == prelude.end() ? 0 : found->second;
}

bool Reach::covers(const Reach& other) const {
    return offset >= other.offset &&
           std::ranges::all_of(other.prelude, [this](const auto& one) { return in_prelude(one.first) >= one.second; });
}

void Reach::widen(const Reach& other) {
    offset = std::max(offset, other.offset);
    for (const auto& [segment, position] : other.prelude) prelude[segment] = std::max(prelude[segment], position);
}

void Reach::narrow(const Reach& other) {
    if (offset >= 0) prelude = other.prelude;
    for (auto& [segment, position] : prelude) position = std::min(position, other.in_prelude(segment));
    offset = std::min(offset, other.offset);
}

Deadline PartitionCuts::deadline() const { return Deadline::after(clock_, kQueryTimeout); }

Task<Result<std::int64_t>> PartitionCuts::ask_segment(SegmentId segment, Query query) {
    return segments_.query_partition(segment_name(name_, segment), query, deadline());
}

Task<Result<std::int64_t>> PartitionCuts::ask(std::size_t index, Query::Kind kind, std::int64_t number) {
    return ask_segment(partitions_[index].current, {kind, std::max<std::int64_t>(number, 0)});
}

Task<Result<std::int64_t>> PartitionCuts::length_of(SegmentId segment) {
    return segments_.length(segment_name(name_, segment), deadline());
}

Task<Result<void>> PartitionCuts::load() {
    MR_CO_TRY(head_, co_await store::accepted_cut(store_, name_, stream_, stream_->record.head()));
    MR_CO_TRY(kept_, co_await store::kept_segments(store_, name_, stream_, *head_));
    for (const SegmentId id : store::segment_for_each_partition(stream_->record))
        partitions_.push_back({.current = id});
    starts_.resize(partitions_.size());
    const store::PartitionIndex index{stream_->record.topic()};
    for (const stream::Segment& segment : kept_) {
        if (index.is_barrier(segment)) continue;
        Partition& partition = partitions_[static_cast<std::size_t>(index.of(segment))];
        (index.is_in_prelude(segment) ? partition.prelude : partition.segments).push_back(segment);
    }
    co_return ok();
}

Task<Result<void>> PartitionCuts::measure(std::size_t index) {
    Partition& partition = partitions_[index];
    // All three only rise, so they stay in this order.
    MR_CO_TRY(partition.start, co_await ask(index, Query::Kind::kStart));
    MR_CO_TRY(partition.stable, co_await ask(index, Query::Kind::kStable));
    MR_CO_TRY(partition.end, co_await ask(index, Query::Kind::kEnd));
    co_return ok();
}

Task<Result<void>> PartitionCuts::for_each(std::function<Task<Result<void>>(std::size_t)> work) {
    const Executor executor = co_await this_executor();
    co_return co_await for_each_at_once(executor, partitions_.size(), work, kPartitionsAtOnce);
}

Task<bool> PartitionCuts::begins_with_cleaned() {
    bool found = false;
    (void)co_await for_each([&](std::size_t index) -> Task<Result<void>> {
        const Partition& partition = partitions_[index];
        if (found || partition.segments.empty()) co_return ok();
        const stream::Segment& oldest = partition.segments.front();
        const Result<std::int64_t> first =
            co_await ask_segment(oldest.id, {Query::Kind::kFirstKept, position_in(*head_, oldest), partition.end});
        if (first && *first == Query::kCleaned) found = true;
        // A timeout for each partition would hold up the whole round.
        if (!first && first.error().is(ErrorCode::kTimedOut)) co_return first.error();
        co_return ok();
    });
    co_return found;
}

Reach PartitionCuts::prelude_before(std::size_t index, const stream::Cut& cut) const {
    Reach reach;
    for (const stream::Segment& segment : partitions_[index].prelude) {
        const std::int64_t position = position_in(cut, segment);
        if (position > position_in(*head_, segment)) reach.prelude[segment.id] = position;
    }
    return reach;
}

Task<Result<stream::Cut>> PartitionCuts::behind_prelude(std::size_t index) {
    const Deletable deletable = [&prelude = partitions_[index].prelude](const stream::Segment& segment) {
        const bool is_own = std::ranges::binary_search(prelude, segment.id, {}, &stream::Segment::id);
        return is_own ? stream::Deletable{Query::kAll, true} : stream::Deletable{};
    };
    MR_CO_TRY(records::StreamCutRecord cut, co_await advanced_head(deletable));
    co_return co_await store::find_cut(store_, name_, stream_, std::move(cut));
}

Task<Result<PartitionCuts::Within>> PartitionCuts::within(std::size_t index, const stream::Cut& cut, bool is_read) {
    const Partition& partition = partitions_[index];
    for (const stream::Segment& segment : partition.prelude) {
        const std::int64_t position = std::max(position_in(cut, segment), position_in(*head_, segment));
        if (position == Query::kAll) continue;
        MR_CO_TRY(const std::int64_t length, co_await length_of(segment.id));
        if (position < length) co_return Within{prelude_before(index, cut)};
    }
    Within found{{partition.stable}};
    std::int64_t& offset = found.reach.offset;
    std::optional<StreamEpoch> last;  // the segments of later epochs have only higher offsets
    for (const stream::Segment& segment : partition.segments) {
        const std::int64_t position = position_in(cut, segment);
        if (position == Query::kAll) continue;
        const bool moves_head = position > position_in(*head_, segment);
        std::int64_t first = Query::kYounger;
        if (!last || segment.id.epoch() <= *last) {
            MR_CO_TRY(first, co_await ask_segment(segment.id, {Query::Kind::kFirstKept, position, offset}));
        }
        if (first == Query::kCleaned && is_read && moves_head) {
            // The next byte belongs to the same event, and lies in the tail if that event does.
            MR_CO_TRY(first, co_await ask_segment(segment.id, {Query::Kind::kFirstKept, position + 1, offset}));
        }
        if (first != Query::kYounger)
            offset = std::clamp<std::int64_t>(first, 0, offset);
        else if (!last)
            last = segment.id.epoch();
        // A younger segment cannot lower the offset, but the head must not pass its cleaned records either.
        if (first == Query::kYounger && moves_head && !is_read) {
            MR_CO_TRY(first, co_await ask_segment(segment.id, {Query::Kind::kFirstKept, position, partition.end}));
        }
        if (first == Query::kCleaned && moves_head) found.cleaned.insert(segment.id);
    }
    co_return found;
}

Task<Result<bool>> PartitionCuts::reaches(std::int64_t offset, SegmentId segment, const stream::Cut& cut) {
    MR_CO_TRY(const std::int64_t reached, co_await ask_segment(segment, {Query::Kind::kPositionOf, offset}));
    co_return std::ranges::none_of(
        cut.entries(), [&](const stream::CutEntry& one) { return one.segment.id == segment && one.offset > reached; });
}

Task<Result<std::int64_t>> PartitionCuts::forced_start(std::size_t index, const stream::Cut& cut, std::int64_t done) {
    std::int64_t forced = 0;
    for (const stream::Segment& segment : partitions_[index].segments) {
        const std::int64_t position = position_in(cut, segment);
        if (position == 0) continue;
        if (done > 0) {
            MR_CO_TRY(const std::int64_t reached, co_await ask_segment(segment.id, {Query::Kind::kPositionOf, done}));
            if (reached >= position) continue;
        }
        MR_CO_TRY(const std::int64_t start, co_await ask_segment(segment.id, {Query::Kind::kStartAfter, position}));
        forced = std::max(forced, start);
    }
    co_return forced;
}

Task<Result<void>> PartitionCuts::take(std::size_t index, Reach reach) {
    const Partition& partition = partitions_[index];
    std::map<SegmentId, std::int64_t> positions;
    bool changes = reach.offset > partition.start;
    std::optional<StreamEpoch> last;
    for (const stream::Segment& segment : partition.segments) {
        if (reach.offset < 0 || (last && segment.id.epoch() > *last)) break;
        MR_CO_TRY(const std::int64_t position,
                  co_await ask_segment(segment.id, {Query::Kind::kPositionOf, reach.offset, reach.offset}));
        if (position == Query::kYounger) last = segment.id.epoch();
        if (position <= position_in(*head_, segment)) continue;
        positions[segment.id] = position;
        changes = true;
    }
    for (const stream::Segment& segment : partition.prelude) positions[segment.id] = reach.in_prelude(segment.id);
    positions_.merge(positions);
    if (changes) starts_[index] = reach.offset;
    co_return ok();
}

Task<Result<void>> PartitionCuts::take_from_all(std::size_t index, Reach reach) {
    if (reach.offset > record_of(index).first_offset()) {
        starts_[index] = reach.offset;
        takes_from_all_ = true;
    }
    return take(index, std::move(reach));
}

void PartitionCuts::hold(std::size_t index, const stream::Cut& cut) {
    for (const auto* const segments : {&partitions_[index].prelude, &partitions_[index].segments}) {
        for (const stream::Segment& segment : *segments) {
            if (position_in(cut, segment) != Query::kAll) held_.insert(segment.id);
        }
    }
}

Task<Result<records::StreamCutRecord>> PartitionCuts::advanced_head(const Deletable& deletable) {
    const store::PartitionIndex index{stream_->record.topic()};
    const Deletable with_barriers = [&](const stream::Segment& segment) {
        return index.is_barrier(segment) ? stream::Deletable{0, true} : deletable(segment);
    };
    records::StreamCutRecord moved;
    for (stream::CutEntry entry :
         stream::advance_head(*head_, kept_, store::to_epoch(stream_->record.current()), with_barriers)) {
        if (entry.offset == Query::kAll) {
            MR_CO_TRY(entry.offset, co_await length_of(entry.segment.id));
        }
        moved.add_segments(entry.segment.id.value);
        moved.add_offsets(entry.offset);
    }
    co_return moved;
}

Task<Result<void>> PartitionCuts::plan(records::StreamRecord& record, Deletable also, bool always) {
    const Deletable deletable = [&](const stream::Segment& segment) {
        const stream::Deletable named = also ? also(segment) : stream::Deletable{};
        const auto taken = positions_.find(segment.id);
        if (taken == positions_.end() || named.position >= taken->second) return named;
        return stream::Deletable{taken->second, taken->second == Query::kAll && !held_.contains(segment.id)};
    };
    MR_CO_TRY(records::StreamCutRecord moved, co_await advanced_head(deletable));
    MR_CO_TRY(const stream::Cut cut, co_await store::find_cut(store_, name_, stream_, moved));
    bool changes = always || takes_from_all_ || !head_->at_or_after(cut);
    for (std::size_t index = 0; index < partitions_.size(); ++index)
        changes = changes || starts_[index] > partitions_[index].start;
    if (!changes) co_return ok();
    store::begin_truncation(record, std::move(moved));
    if (std::ranges::max(starts_) > 0) record.mutable_truncate()->mutable_starts()->Add(starts_.begin(), starts_.end());
    co_return ok();
}

}  // namespace millrace::controller::retention
