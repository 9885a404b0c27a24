// SPDX-License-Identifier: Apache-2.0
//
// Tells the target how old the source's records are, so that they expire as they would have there
// (docs/internals/decisions/mirror.md#topics-and-registries). Thread rule: the target's executor. The topics outlive
// each call.
#pragma once

#include "cli/mirror/kafka/partition_copies.h"

namespace millrace::mirror {

// Calls SourceCluster::offsets_at().
using OffsetsAt = std::function<Task<Result<PartitionNumbers>>(PartitionNumbers)>;

// Whether records that the source may have had since `since_ms` would live noticeably longer if they aged from now.
bool arrives_late(const TopicCopy& topic, std::int64_t since_ms, std::int64_t now_ms);

// Clears `wants_ages` in each topic, and leaves any error in its `ages_trouble`.
Task<void> copy_ages(client::ClientCore& target, std::vector<TopicCopy*> topics, OffsetsAt ask, std::int64_t now_ms);

}  // namespace millrace::mirror
