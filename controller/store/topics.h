// SPDX-License-Identifier: Apache-2.0
//
// The rules for the record of a stream that is a topic (docs/formats/topic-metadata.md). Pure; any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include "common/model/topic_settings.h"
#include "controller/store/stream_store.h"
#include "controller/stream/epoch.h"
#include "controller/stream/retention_rules.h"
#include "proto/records/controller.pb.h"
#include "proto/records/topic_calls.pb.h"

namespace millrace::controller::store {

inline constexpr std::uint32_t kTopicVersion = 1;
// Each write that changes what Kafka's clients see of a topic also sets this node.
inline constexpr std::string_view kTopics = "/controller/topics";
inline constexpr std::string_view kProducers = "/controller/producers";

// Builds epoch 0 of a topic. It skips segment numbers, so that no node has two partitions more than another, and
// neither has a container on its node.
stream::Epoch spread_partitions(const StreamName& name, std::size_t partitions, std::uint32_t first_number,
                                const Owners& owners, std::int64_t created_ms);
// Makes each current segment a partition.
void list_partitions(records::StreamRecord& record, std::uint32_t containers);

// Errors: kCorrupt; kUnsupported if a newer version wrote the topic. It also checks a planned topic.
Result<void> check_sound_topic(const records::StreamRecord& record);

// Whether the stream is a topic that clients may see: its creation has ended, and its deletion has not begun.
bool is_visible_topic(const records::StreamRecord& record);
// Whether a node that has cached the topic of `was` must read it again.
bool changes_topic(const records::StreamRecord& was, const records::StreamRecord& now);

// One current segment of each partition. It answers for the partition, whose first segment may be gone.
std::vector<SegmentId> segment_for_each_partition(const records::StreamRecord& record);

// As they are stored. Users see present_settings().
TopicSettings settings_of(const records::TopicRecord& topic);
PartitionSettings partition_settings(const records::TopicRecord& topic);

// A new topic's record lacks its partitions at first, and then has their number only in its configuration.
std::int64_t partition_count(const records::StreamRecord& record);
// Replaces the configuration, and the limits in which its policy differs from `shown`. kInvalidArgument: the
// configuration does not suit this topic. REQUIRES: the limits have the present form (topic_limits.h).
Result<void> change_config(records::StreamRecord& record, records::ConfigRecord config,
                           const std::optional<stream::RetentionPolicy>& shown);
// Whether the stores must learn the settings of `now`.
bool stores_must_learn(const records::StreamRecord& was, const records::StreamRecord& now);

// kInvalidArgument for a topic that must keep one segment for each partition.
Result<void> check_scalable(const records::StreamRecord& record);
// kInvalidArgument unless each partition has one current segment, and no older one that the cleaner cannot reach.
Result<void> check_compactable(const records::StreamRecord& record);
// kFailedPrecondition for a topic whose cleanup.policy lacks `delete`.
Result<void> check_truncatable(const records::StreamRecord& record);

}  // namespace millrace::controller::store
