// SPDX-License-Identifier: Apache-2.0
//
// Looks up where a truncation cuts a topic's segment. A cut lies between two records: a position inside a record moves
// to that record's end, so no reader gets half of one, and erasure covers all of it.
// The cut's frame lies earlier if a transaction that commits after the cut has batches before it.
// Thread rule: the container's executor. Lifetime: the container outlives the call.
#pragma once

#include "segmentstore/topics/stored_frames.h"

namespace millrace::topics {

// Waits for the segment's admitted operations if the position lies beyond the committed end.
// Errors: those of StoredFrames::load().
Task<Result<TopicCut>> find_cut(container::Container& container, SegmentHandle segment, EventPosition position);
// Finds the cut before the first record at or above the offset.
Task<Result<TopicCut>> find_cut(container::Container& container, SegmentHandle segment, RecordOffset offset);
// Like that, but stream clients also lose the earlier records of a transaction that commits after the offset, as far as
// no remaining record precedes them. If frames are lost, it returns the latest earlier cut that needs no read.
Task<Result<TopicCut>> find_cut_for_all(container::Container& container, SegmentHandle segment, RecordOffset offset);
// Returns an offset at or below those of all events that end beyond the position, and of the open transactions.
// kNoOffset: the segment has none.
Task<Result<RecordOffset>> find_first_kept(container::Container& container, SegmentHandle segment,
                                           EventPosition position);
// Finds the cut for the segment's own first event position. It lies beyond the segment's start only after a recovery,
// which takes that position from the metadata, and reads no records.
Task<Result<TopicCut>> find_exact_start(container::Container& container, SegmentHandle segment);
// The latest cut at or before the position that needs no read. Use it if the frames or the index there are lost.
TopicCut known_cut_before(const container::Segment& segment, EventPosition position);

}  // namespace millrace::topics
