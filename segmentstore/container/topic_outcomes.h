// SPDX-License-Identifier: Apache-2.0
//
// The arguments and results of a container's calls for topics. Include this file to use them.
#pragma once

#include <cstdint>

#include "segmentstore/container/outcomes.h"
#include "segmentstore/state/partitions.h"

namespace millrace::container {

// One Kafka batch of format 2. The caller has checked its checksum and its records, and has made the header's greatest
// timestamp true. The container trusts that, because it never decompresses.
struct CheckedBatch {
    Bytes bytes;
    std::int64_t event_bytes = 0;  // eight for each record, plus the sizes of the values
    // The producer has no earlier batch open, so a partition that does not know it takes any sequence number.
    bool is_oldest_open = false;
};

// kOk: the partition has the batch, also if `sequence` is kDuplicate. kConditionFailed: see `sequence`.
// kNoSuchSegment: the container has no such partition. kInvalidArgument: see `problem`. Also kSealed, kFull, kStopped.
struct ProduceOutcome {
    Status status = Status::kStopped;
    Dependency depends_on{};
    SequenceCheck sequence = SequenceCheck::kNext;
    RecordOffset first{-1};  // the offset of the batch's first record; set only with kOk
    RecordOffset start{-1};  // the partition's start offset; set with kOk and kConditionFailed
    const char* problem = "";
};

struct FrontOutcome {
    Status status = Status::kStopped;
    Dependency depends_on{};
    std::shared_ptr<const Segment> front{};  // set with kOk
};

}  // namespace millrace::container
