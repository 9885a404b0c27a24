// SPDX-License-Identifier: Apache-2.0
//
// The committed state of one partition at one moment, from which the answers of Partitions start.
// Thread rule: the container's executor.
#pragma once

#include <string_view>
#include <vector>

#include "segmentstore/topics/partitions.h"
#include "segmentstore/topics/stored_frames.h"

namespace millrace::topics {

struct PartitionView {
    // A call starts again this often when a cleaner or a truncation overtakes it.
    static constexpr int kAttempts = 4;

    PartitionView(const container::Container& its_container, std::string_view name);

    // Fills in the status and the offsets, with a proof of ownership.
    void answer(Answer& answer, Status wanted = Status::kOk) const;
    // Answers with an error of StoredFrames::load().
    void fail(Answer& answer, const Error& error) const;
    // The oldest segment that ends beyond the offset, or null.
    SegmentHandle segment_at(RecordOffset offset) const;
    // The same, but it returns the segment's front if that ends beyond the offset.
    SegmentHandle holder_at(RecordOffset offset) const;
    // All fronts and segments, in the order of their offsets.
    std::vector<SegmentHandle> holders() const;

    const container::Container& container;
    Status status = Status::kOk;  // or kNoSuchPartition, or kStopped
    RecordOffset start{};
    RecordOffset end{};
    std::vector<SegmentHandle> segments;  // oldest first; not empty with kOk
};

}  // namespace millrace::topics
