// SPDX-License-Identifier: Apache-2.0
//
// The steps of a recovery that only topics need (docs/formats/topics.md, "Recovery"). Thread rule: one executor.
// Lifetime: all references outlive the call.
#pragma once

#include <map>

#include "common/model/offset_gap.h"
#include "controller/backup/reconcile.h"
#include "server/recovery/row_reader.h"

namespace millrace::recovery {

using KeptFrames = std::map<container::SegmentKey, container::SegmentFrames>;

// Counts the frames that remain of each segment of a topic. Drops the fronts that no segment uses from the snapshot.
// Errors: kCorrupt, kUnsupported, those of the storage and the disks.
Task<Result<KeptFrames>> recount_topics(const RowSource& source, container::Snapshot& snapshot,
                                        const container::SnapshotTopics& topics,
                                        const std::set<container::SegmentKey>& uncut);

// Gives the row the stored range of `frames`. Its last extent may then reach beyond its end.
void fit_row(const container::SegmentFrames& frames, container::SnapshotSegment& row);

// Makes each partition fit its segments, after they were cut. `before` has them as they were. `is_whole`: the recovery
// has seen all committed operations. Returns the number of partitions whose offsets now have a gap.
std::size_t settle_partitions(const container::SnapshotTopics& before, bool is_whole, std::int64_t now_ms,
                              ContainerImage& image);

// The spec of a partition's segment; empty for any other.
std::optional<PartitionSpec> spec_of(const container::SnapshotTopics& topics, container::SegmentKey key);

// Call this before the bytes of `source` are added to `parent`. It may add a stamp to the parent. Returns false, and
// changes nothing, if only one of the two belongs to a topic.
bool merge_frames(container::SnapshotSegment& parent, const container::SnapshotSegment& source, std::int64_t time_ms,
                  ContainerImage& image);

// Finds the frame at each start that reconcile() has raised. Call this before apply_states(), which otherwise keeps
// the truncated frames. It has the errors of recount_topics().
Task<Result<void>> find_raised_starts(storage::ObjectStorage& storage, ContainerId id,
                                      const controller::backup::SegmentStates& states, ContainerImage& image);

// The part of apply_states() for topics. Returns false if the segment belongs to none.
bool apply_topic_state(const controller::backup::SegmentState& state, container::SnapshotSegment& row,
                       ContainerImage& image);

}  // namespace millrace::recovery
