// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/topics/partition_view.h"

#include <utility>

#include "common/runtime/mutant.h"
#include "segmentstore/state/partitions.h"

namespace millrace::topics {

PartitionView::PartitionView(const container::Container& its_container, std::string_view name)
    : container{its_container} {
    const container::Partition* const partition = container.partitions().find(name);
    if (container.stopped() || partition == nullptr) {
        status = container.stopped() ? Status::kStopped : Status::kNoSuchPartition;
        return;
    }
    start = partition->start;
    end = partition->end;
    for (const container::SegmentKey key : partition->segments) {
        MR_CHECK(segments.emplace_back(container.find(key)) != nullptr);
    }
}

void PartitionView::answer(Answer& answer, Status wanted) const {
    answer.status = status == Status::kOk ? wanted : status;
    if (status == Status::kStopped) return;
    // An owner that was replaced has an old end, which would make consumers reset their offsets.
    if (!MR_MUTANT("topics.offsets_without_proof")) answer.depends_on = container.fact(container::Lsn{});
    if (status != Status::kOk) return;
    answer.start_offset = start.number();
    answer.end_offset = end.number();
}

void PartitionView::fail(Answer& answer, const Error& error) const {
    if (container.stopped() || error.is(ErrorCode::kClosed)) {
        answer.status = Status::kStopped;
        return;
    }
    const bool lasts = error.is(ErrorCode::kCorrupt) || error.is(ErrorCode::kUnsupported);
    answer.status = lasts ? Status::kFailed : Status::kUnavailable;
    answer.error = error;
}

SegmentHandle PartitionView::segment_at(RecordOffset offset) const {
    for (const SegmentHandle& segment : segments) {
        if (frames_of(*segment).end.offset > offset) return segment;
    }
    return nullptr;
}

SegmentHandle PartitionView::holder_at(RecordOffset offset) const {
    SegmentHandle segment = segment_at(offset);
    SegmentHandle front = segment ? front_of(container, *segment) : nullptr;
    return front && frames_of(*front).end.offset > offset ? front : segment;
}

std::vector<SegmentHandle> PartitionView::holders() const {
    std::vector<SegmentHandle> all;
    for (const SegmentHandle& segment : segments) {
        if (SegmentHandle front = front_of(container, *segment)) all.push_back(std::move(front));
        all.push_back(segment);
    }
    return all;
}

}  // namespace millrace::topics
