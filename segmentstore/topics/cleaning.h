// SPDX-License-Identifier: Apache-2.0
//
// One rewrite of the start of a topic's segment (docs/internals/decisions/topic-cuts.md#the-cleaner). It copies the
// records that are still needed into a new front, with their offsets. The old bytes are then dead, and compaction
// erases them.
// Thread rule: the container's executor. Lifetime: the container and `shared` outlive a call.
#pragma once

#include <cstdint>

#include "common/model/topic.h"
#include "segmentstore/topics/cleaner_shared.h"
#include "segmentstore/topics/stored_frames.h"

namespace millrace::topics {

// Errors of both calls: those of StoredFrames::load() and FrontWriter.

// Whether a cleaning has made the segment's front. Otherwise it has none, or one that a cut has left.
bool has_clean_front(const container::Container& container, const container::Segment& segment);
// Whether the segment's first frames, or a front that stream clients read, still have truncated records.
bool stores_cut_batch(const container::Container& container, const container::Segment& segment);
// Drops these records. All other records keep their event positions. After a recovery, the first call may only correct
// the segment's start. It also drops the aborted transactions before the start, and does nothing if it finds neither.
Task<Result<void>> finish_cut(CleanerShared& shared, container::Container& container, SegmentHandle segment,
                              CleaningHooks hooks);

struct CleaningRules {
    // The cleaning takes the frames before this position from the tail, or as many as its memory allows.
    // No transaction with a batch before it is open.
    StoredPosition until{};
    // Tombstones go if they were first cleaned at or before this time. Only the controller expires other records,
    // because only it knows the subscribers.
    std::int64_t tombstones_expire_ms = -1;
    // The record at this offset ends the partition. As in Kafka, it stays although it is an old tombstone.
    RecordOffset last{-1};
    // Whether the cleaning ends with its first full map of keys.
    bool is_brief = false;
};

// Keeps only the newest committed record of each key, among these frames and all clean fronts of the partition. Moves
// the segment's start behind the cleaned frames, and behind the commits of their batches. REQUIRES:
// !stores_cut_batch(); `until` does not lie before the segment's first frame.
Task<Result<void>> clean_records(CleanerShared& shared, container::Container& container, SegmentHandle segment,
                                 CleaningRules rules, CleaningHooks hooks);

}  // namespace millrace::topics
