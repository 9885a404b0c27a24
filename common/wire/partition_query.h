// SPDX-License-Identifier: Apache-2.0
//
// The request by which a controller finds where to cut a partition, and cuts it (docs/formats/topic-cuts.md).
// Values and pure functions; any thread.
#pragma once

#include <cstdint>
#include <string>

#include "common/base/bytes.h"
#include "common/base/result.h"
#include "common/wire/messages/message.h"

namespace millrace::wire {

struct PartitionQuery {
    enum class Kind : std::uint8_t {
        // These concern the segment's partition, and return an offset.
        kStart = 1,
        kStable = 2,
        kEnd = 3,
        kLeavingBytes = 4,   // at least `number` bytes follow it
        kStoredBefore = 5,   // the server has stored all earlier records before the wall time `number`
        kStampedBefore = 6,  // all earlier records have timestamps below `number`
        kCut = 7,            // deletes the records before the offset `number`, and returns the start
        // The partition's size, as kLeavingBytes counts it.
        kBytes = 8,
        // These concern the segment.
        kPositionOf = 9,  // its first event position after kCut at `number`, or kAll
        kFirstKept = 10,  // the lowest offset of its events from the position `number` on, or kAll, or kCleaned
        // Like kCut, for a user: even the readers that cannot skip a record no longer get the deleted ones.
        kDelete = 12,
        // Holds the partition's new transactions back, except the one with the ticket `number`. Returns the ticket of
        // an open one, or 0, or kBusy.
        kHold = 13,
        kRelease = 14,  // ends the hold; `number` is 1 if some partition was busy
        // Returns 0 without open transactions, 1 if all are younger than usual ones get, and otherwise kBusy.
        kOutlook = 15,
        // Sends new transactions to the successors of a scale; brisk ones only if `number` is 1. Returns a Remainder.
        kDivert = 16,
    };
    // The open transactions that need the segments which a scale replaces.
    enum Remainder : std::uint8_t {
        kNoneLeft = 0,
        kBriskLeft = 1,
        kSlowLeft = 2,
        kSealIsUrgent = 3,  // none is left, and a commit has waited long for the seal
    };
    // As a position: the whole segment. As an offset: beyond all records.
    static constexpr std::int64_t kAll = INT64_MAX;
    // Answers a query about a segment that was created when its partition had passed `horizon`.
    static constexpr std::int64_t kYounger = -1;
    // The position does not pass all cleaned records.
    static constexpr std::int64_t kCleaned = -2;
    // The open transactions last longer than new ones may wait.
    static constexpr std::int64_t kBusy = -1;

    Kind kind = Kind::kStart;
    std::int64_t number = 0;
    std::int64_t horizon = kAll;
    bool operator==(const PartitionQuery&) const = default;
};

// Answered with SegmentAttribute.
struct QueryPartition {
    RequestId request_id = 0;
    std::string segment;
    std::string delegation_token;
    PartitionQuery query;

    static constexpr auto kType = static_cast<FrameType>(206);
    bool operator==(const QueryPartition&) const = default;
};

// Appends the whole frame, header included.
void encode(const QueryPartition& message, ByteBuffer& out);
// Errors: kBadRequest (cut short, or a field is out of range); kUnsupported (a newer layout).
Result<QueryPartition> decode_query_partition(ByteView payload);

}  // namespace millrace::wire
