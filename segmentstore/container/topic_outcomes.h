// SPDX-License-Identifier: Apache-2.0
//
// The arguments and results of a container's calls for topics. Include this file to use them.
#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "segmentstore/container/outcomes.h"
#include "segmentstore/state/partitions.h"

namespace millrace::container {

// Those records of a batch that belong to one segment. It has the batch's header, but ends with its own last record.
struct BatchPiece {
    std::size_t segment = 0;  // an index of Layout::segments()
    Bytes bytes;
    std::int64_t event_bytes = 0;
};

// One Kafka batch of format 2. The caller has checked its checksum and its records, and has made the header's greatest
// timestamp true. The container trusts that, because it never decompresses.
struct CheckedBatch {
    Bytes bytes;
    std::int64_t event_bytes = 0;  // eight for each record, plus the sizes of the values
    // The producer has no earlier batch open, so a partition that does not know it takes any sequence number.
    bool is_oldest_open = false;
    // A partition with several segments needs these. The first piece has the batch's last record.
    std::shared_ptr<const Layout> layout{};
    std::vector<BatchPiece> pieces{};
};

// kOk: the partition has the batch, also if `sequence` is kDuplicate. kConditionFailed: see `sequence`.
// kNoSuchSegment: the container has no such partition. kInvalidArgument: see `problem`. Also kSealed, kFull, kStopped.
// kNotDivided: divide the batch by `layout`, and call again.
struct ProduceOutcome {
    Status status = Status::kStopped;
    Dependency depends_on{};
    SequenceCheck sequence = SequenceCheck::kNext;
    RecordOffset first{-1};  // the offset of the batch's first record; set only with kOk
    RecordOffset start{-1};  // the partition's start offset; set with kOk and kConditionFailed
    const char* problem = "";
    std::shared_ptr<const Layout> layout{};  // null if one segment takes the whole batch, and with other refusals
};

enum class TransactionCheck : std::uint8_t {
    kDone,
    kOld,      // the partition has seen a later transaction or epoch of the producer, or this transaction's end
    kTooMany,  // Partitions::kTransactionsMax are open, or a scale holds new ones back
    kAborted,  // a commit has come too late
};

// kOk: also for a repeat, and for an end that is kOld or kAborted. kNoSuchSegment: the container has no such partition.
// kInvalidArgument: a number is negative, or a begin names a copy. kFull, kStopped.
// Only for a begin: kSealed; kConditionFailed with kOld or kTooMany.
struct TransactionOutcome {
    Status status = Status::kStopped;
    Dependency depends_on{};
    TransactionCheck check = TransactionCheck::kDone;
};

// The records that a mirror appends at their own offsets.
struct CopiedBatches {
    RecordOffset expected_end{-1};  // -1 changes nothing
    RecordOffset new_end{};
    std::string note{};  // an empty one keeps the old note
    std::span<const CheckedBatch> batches{};
};

// kConditionFailed: the end is not the expected one. kInvalidArgument: see `problem`. Also kNoSuchSegment, kSealed,
// kFull, kStopped.
struct CopyOutcome {
    Status status = Status::kStopped;
    Dependency depends_on{};
    const char* problem = "";
    RecordOffset start{};  // this field and the next two are set with kOk and kConditionFailed
    RecordOffset end{};
    std::string note{};
};

struct FrontOutcome {
    Status status = Status::kStopped;
    Dependency depends_on{};
    std::shared_ptr<const Segment> front{};  // set with kOk
};

}  // namespace millrace::container
