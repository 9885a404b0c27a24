// SPDX-License-Identifier: Apache-2.0
//
// Fits the segments of a topic to its partitions: in scales, when it gains partitions, and when a stream becomes a
// topic (docs/formats/topic-metadata.md). Pure; any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <variant>
#include <vector>

#include "common/model/topic.h"
#include "controller/store/stream_store.h"
#include "controller/stream/partition_rules.h"

namespace millrace::controller::store {

// By the partitions' indexes.
std::vector<KeyRange> partition_keys(const records::TopicRecord& topic);
// REQUIRES: topic.containers() > 0.
stream::Placement placement_of(const StreamName& name, const records::TopicRecord& topic);

// Finds the partition of any segment that a topic has had. Lifetime: the topic outlives it, and keeps its partitions.
class PartitionIndex {
public:
    explicit PartitionIndex(const records::TopicRecord& topic);

    int of(const stream::Segment& segment) const;
    bool is_in_prelude(const stream::Segment& segment) const;
    // A barrier is empty, has all keys, and belongs to no partition. It makes each segment of new partitions follow
    // all older ones. REQUIRES: the head has not passed the segment.
    bool is_barrier(const stream::Segment& segment) const;
    // Describes the segment for its store. Empty for a barrier, and for a segment of a prelude.
    std::optional<PartitionSpec> spec_of(const stream::Segment& segment) const;

private:
    const records::TopicRecord& topic_;
    const PartitionSettings settings_;
    std::vector<int> by_keys_;
};

// A sealed stream that became a topic has one empty segment for each partition, which no epoch lists.
std::vector<stream::Segment> unlisted_segments(const records::StreamRecord& record);

// Like stream::plan_scale(), but also follows the rules of a topic.
std::variant<stream::ScalePlan, stream::ScaleRefused> plan_scale_of(const StreamName& name, const StoredStream& stream,
                                                                    const stream::ScaleRequest& request,
                                                                    std::int64_t requested_ms);
// The key ranges for the stream's minimum number of segments.
Result<std::vector<KeyRange>> even_layout(const records::StreamRecord& record);

// These two return the record with the intent. kFailedPrecondition names the obstacle.
// REQUIRES: the stream has no intent; `count` is above its number of partitions.
Result<records::StreamRecord> plan_more_partitions(const StreamName& name, const StoredStream& stream,
                                                   std::size_t count, const Owners& owners);
// `kept` are the segments that the head has not passed.
Result<records::StreamRecord> plan_conversion(const StreamName& name, const StoredStream& stream,
                                              const std::vector<stream::Segment>& kept, std::size_t count,
                                              const Owners& owners, std::uint64_t topic_id);

// Makes the planned topic the record's own. REQUIRES: record.has_partitioning().
void adopt_partitions(records::StreamRecord& record);

}  // namespace millrace::controller::store
