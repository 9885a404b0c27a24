// SPDX-License-Identifier: Apache-2.0
//
// Controllers, stores and clients share these terms of topics. A topic is a stream whose keys are divided into fixed
// partitions (docs/formats/topic-metadata.md). Values and pure functions; any thread.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "common/base/result.h"
#include "common/model/ids.h"
#include "common/model/key_range.h"
#include "common/model/segment_name.h"

namespace millrace {

inline constexpr std::size_t kMaxTopicNameBytes = 249;
// A truncation of so many partitions still fits into the stream's record.
inline constexpr std::int32_t kMaxPartitions = 4096;
// The most current segments of a topic, for the same reason, and of one partition.
inline constexpr std::size_t kMaxTopicSegments = 4096;
inline constexpr std::size_t kMaxPartitionSegments = 64;
// When a stream becomes a topic, its containers count from this offset. The bytes of the older segments, the prelude,
// take the offsets just below. JSON's numbers stay exact up to nine times as much.
inline constexpr std::int64_t kOffsetAfterPrelude = 1'000'000'000'000'000;

// Checks that the name has 1 to 249 characters of [A-Za-z0-9._-], and that its stream is neither "." nor "..".
// kInvalidArgument names the fault.
Result<void> check_topic_name(std::string_view topic);
// A stream's name has no '_', so each becomes '.'. Two topics that differ only so cannot both exist.
std::string stream_of_topic(std::string_view topic);
// kInvalidArgument unless a topic can have so many partitions.
Result<void> check_partition_count(std::int64_t partitions);
// Shares `count` segments among the partitions' keys, and divides each partition evenly. The result is sorted.
// kInvalidArgument: a partition would get none, or too many.
Result<std::vector<KeyRange>> divide_partitions(std::vector<KeyRange> partitions, std::size_t count);

// The settings of a topic that a store applies. topic_settings.h derives them from Kafka's.
struct PartitionSettings {
    std::int64_t version = 0;      // rises with each change; a store ignores settings that are not newer than its own
    bool compacts = false;         // cleanup.policy has `compact`
    bool deletes = true;           // cleanup.policy has `delete`
    bool log_append_time = false;  // records get the server's time
    std::int32_t max_batch_bytes = 1'048'588;
    std::int64_t retention_ms = -1;  // for the cleaner, if the topic compacts and deletes; -1: for ever
    std::int64_t delete_retention_ms = 86'400'000;
    std::int64_t min_compaction_lag_ms = 0;
    std::int64_t max_compaction_lag_ms = INT64_MAX;
    bool kafka_hash = false;     // never changes
    bool enforces_hash = false;  // the store refuses a stream writer that ignores Kafka's hash; never changes
    bool operator==(const PartitionSettings&) const = default;
};

// The partition to which a segment belongs. A recovery rebuilds a topic from these if the metadata lacks it.
struct PartitionSpec {
    std::string topic;           // its exact name
    std::uint64_t topic_id = 0;  // differs for a later topic of the same name; never 0
    std::int32_t index = 0;      // the partition's number for Kafka's clients
    SegmentId first_segment;     // names the partition within its stream, even after that segment is gone
    KeyRange keys;               // of the partition
    KeyRange segment_keys;       // of this segment, within `keys`
    PartitionSettings settings;
    std::int64_t first_offset = 0;  // where a new partition begins; a store does not keep this
    bool operator==(const PartitionSpec&) const = default;
};

// Computed attributes of a topic's segment: its partition's first readable offset, and the offset after its last
// committed record. Other segments have no value for them.
AttributeId start_offset_attribute();
AttributeId end_offset_attribute();
// The position at which the segment's records begin. It lies below the segment's start if some are cleaned.
AttributeId first_position_attribute();
// Likewise the bounds of its gaps (offset_gap.h), from 0. Those behind the last one have no value.
AttributeId gap_bound_attribute(int index);
// Returns 0 for the start, 1 for the end, 2 and more for the bounds of gaps, and -1 for any other attribute.
int offset_attribute_number(const AttributeId& id);

}  // namespace millrace
