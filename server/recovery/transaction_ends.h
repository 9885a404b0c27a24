// SPDX-License-Identifier: Apache-2.0
//
// Gives each of Kafka's transactions an end in every segment that still has its batches (docs/formats/topics.md,
// "Recovery"). Thread rule: one executor. Lifetime: all references outlive the call.
#pragma once

#include <map>

#include "server/recovery/row_reader.h"

namespace millrace::recovery {

// For each producer, the number of the newest transaction that its coordinator has decided to commit.
using DecidedCommits = std::map<std::int64_t, std::int64_t>;

// Reads the decisions of the container's coordinator, up to the first damaged change. Errors: kUnsupported, those of
// the storage and the disks.
Task<Result<DecidedCommits>> read_decided_commits(const RowSource& source, const ContainerImage& image);

// Ends the transactions that are open, or whose ends are lost. `before` has the segments as they were before the cut.
// Call this after settle_partitions(). Returns the number of aborted transactions whose outcome is unknown.
// REQUIRES: `decided` is empty unless the segments have all their batches. Errors: those of recount_topics().
Task<Result<std::size_t>> end_transactions(const RowSource& source, const container::SnapshotTopics& before,
                                           const DecidedCommits& decided, ContainerImage& image);

// Its search for a free offset reads the frames of this many offsets at a time.
inline constexpr std::int64_t kBlockOffsets = 16 * 1024;

// The first batch of the transactions that may lack their end, now that the segment ends at `end`.
container::StoredPosition first_unended(const container::Partition& partition, container::SegmentKey key,
                                        const container::SegmentFrames& before, container::StoredPosition end);

}  // namespace millrace::recovery
