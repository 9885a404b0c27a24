// SPDX-License-Identifier: Apache-2.0
//
// Divides the partitions of topics among the members that read them. Pure; any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "segmentstore/groups/change.h"

namespace millrace::kafka::groups {

// Each function returns a sorted list for each member. REQUIRES: `topics` has all topics of the members, and no
// partition is in two of their present targets.
using Candidates = std::span<const AssignedMember* const>;
using Targets = std::vector<std::vector<PartitionKey>>;

// Evens out the numbers of partitions. Among members with the same topics, it moves as few as possible.
Targets assign_uniform(Candidates members, const SubscribedTopics& topics);
// Gives a member the same indexes of all topics that have the same readers and size.
Targets assign_ranges(Candidates members, const SubscribedTopics& topics);

// Consecutive partitions, which continue at 0 after the topic's last one.
struct Slice {
    std::uint64_t topic_id = 0;
    std::int32_t first = 0;
    std::int32_t count = 0;
};
inline constexpr std::size_t kSharePairsMax = 65'536;
// Gives every member every partition, up to kSharePairsMax such pairs. Beyond that, the slices shrink, but still cover
// each topic.
std::vector<std::vector<Slice>> assign_slices(Candidates members, const SubscribedTopics& topics);

}  // namespace millrace::kafka::groups
