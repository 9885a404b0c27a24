// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/topics/cut_queries.h"

#include <algorithm>

#include "segmentstore/topics/cleaning.h"
#include "segmentstore/topics/cuts.h"
#include "segmentstore/topics/front_positions.h"
#include "segmentstore/topics/limits.h"
#include "segmentstore/topics/partition_view.h"

namespace millrace::topics {

namespace {

using wire::PartitionQuery;

Result<void> check_answer(const Answer& answer) {
    if (answer.status == Status::kOk) return ok();
    return answer.error.value_or(Error{ErrorCode::kClosed, "the partition is gone"});
}

Result<std::int64_t> number_in(const Result<RecordOffset>& offset) {
    if (!offset) return offset.error();
    return offset->number();
}

// Whether any reader may get records from this offset on that lie before the segment's start.
bool has_cleaned_records(const container::Container& container, const container::Segment& segment, RecordOffset from) {
    const container::SegmentFrames& frames = frames_of(segment);
    if (frames.start.event > frames.start.frame.event && frames.start.event <= frames.front_times.skipped_until)
        return true;
    return has_clean_front(container, segment) && frames_of(*front_of(container, segment)).end.offset > from;
}

Task<Result<std::int64_t>> stamped_before(ContainerHandle container, std::string partition, std::int64_t time_ms) {
    // Records without a timestamp go only together with an expired one, as in Kafka.
    const Found oldest = co_await Partitions::find_time(container, partition, 0);
    MR_CO_TRY_VOID(check_answer(oldest));
    if (oldest.offset < 0 || oldest.timestamp_ms >= time_ms) co_return 0;
    const Found young = co_await Partitions::find_time(container, partition, time_ms);
    MR_CO_TRY_VOID(check_answer(young));
    co_return young.offset < 0 ? oldest.end_offset : young.offset;
}

Task<Result<std::int64_t>> position_after_cut(container::Container& container, SegmentHandle segment,
                                              RecordOffset offset) {
    const container::SegmentFrames& frames = frames_of(*segment);
    if (segment->committed.sealed && frames.end.offset <= offset) co_return PartitionQuery::kAll;
    MR_CO_TRY(const TopicCut cut, co_await find_cut_for_all(container, segment, std::min(offset, frames.end.offset)));
    // The head stays before cleaned records, so that a truncation at their end still counts as one.
    // It also stays before an untouched gap, because a subscriber that has released nothing stands at the head.
    const bool keeps_gap = offset <= frames.start.offset && frames.has_cleaned_range();
    const bool stays =
        offset < frames.start.frame.offset && (keeps_gap || has_cleaned_records(container, *segment, offset));
    const bool lists_more =
        frames.has_cleaned_range() && cut.event == frames.start.event && cut.event > cut.frame.event;
    if (!stays && !lists_more) co_return cut.event.number();
    MR_CO_TRY(const EventPosition first, co_await first_cleaned_after(container, segment, cut));
    co_return first.number();
}

// Lost frames give both of the next two their most cautious answer, because a truncation is the way past them.
Task<Result<std::int64_t>> first_kept(container::Container& container, SegmentHandle segment, EventPosition position) {
    const container::SegmentFrames& frames = frames_of(*segment);
    // A cut in a parallel segment may have raised the partition's start above records that stream clients still get.
    if (position <= frames.start.event && has_cleaned_records(container, *segment, frames.start.offset))
        co_return PartitionQuery::kCleaned;
    // A cut would turn the gap before the start into a truncation, and a subscriber there would report a loss.
    if (position < frames.start.event && frames.has_cleaned_range()) co_return frames.start.offset.number();
    const std::uint64_t truncations = frames.truncations;
    const Result<RecordOffset> first =
        co_await find_first_kept(container, segment, std::min(position, frames.end.event));
    if (frames.truncations != truncations)
        co_return Error{ErrorCode::kNotFound, "the segment was cleaned during the search"};
    if (first || !first.error().is(ErrorCode::kCorrupt)) co_return number_in(first);
    co_return frames.start.offset.number();
}

Task<Result<std::int64_t>> answer_once(ContainerHandle container, SegmentHandle segment, PartitionQuery query) {
    using enum PartitionQuery::Kind;
    const container::SegmentFrames& frames = frames_of(*segment);
    const std::string partition = frames.partition;
    const PartitionView view{*container, partition};
    if (view.status != Status::kOk || segment->committed.deleted)
        co_return Error{ErrorCode::kNotFound, "the segment is gone"};
    if (query.kind >= kPositionOf && !frames.was_cut() && frames.start.offset.number() > query.horizon)
        co_return PartitionQuery::kYounger;
    switch (query.kind) {
        case kStart:
            break;
        case kStable:
            co_return view.stable.number();
        case kEnd:
            co_return view.end.number();
        case kBytes:
            co_return co_await kept_bytes(*container, partition, RecordOffset{query.number});
        case kLeavingBytes:
            co_return number_in(co_await offset_leaving(*container, partition, query.number));
        case kStoredBefore:
            co_return number_in(co_await offset_stored_before(*container, partition, query.number));
        case kStampedBefore:
            co_return co_await stamped_before(container, partition, query.number);
        case kHold:
            co_return container->topics().hold_begins(partition, query.number);
        case kOutlook:
            co_return container->topics().outlook(partition);
        case kDivert:
            co_return container->topics().divert(partition, query.number == 1);
        case kRelease:
            container->topics().release_begins(partition, query.number == 1);
            break;
        case kDelete:
        case kCut: {
            // Only a restored store can lack the offset, and a refusal would block the stream's workflows.
            if (query.number > view.end.number()) break;
            const Answer cut =
                co_await Partitions::truncate(container, partition, query.number, true, query.kind == kDelete);
            MR_CO_TRY_VOID(check_answer(cut));
            co_return cut.start_offset;
        }
        case kPositionOf:
            co_return co_await position_after_cut(*container, segment, RecordOffset{query.number});
        case kFirstKept:
            co_return co_await first_kept(*container, segment, EventPosition{query.number});
    }
    co_return view.start.number();
}

}  // namespace

Task<Result<std::int64_t>> answer_query(ContainerHandle container, SegmentHandle segment, PartitionQuery query) {
    for (int attempt = 1;; ++attempt) {
        Result<std::int64_t> answer = co_await answer_once(container, segment, query);
        if (answer || !answer.error().is(ErrorCode::kNotFound) || attempt == PartitionView::kAttempts) co_return answer;
    }
}

}  // namespace millrace::topics
