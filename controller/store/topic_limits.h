// SPDX-License-Identifier: Apache-2.0
//
// Keeps a topic's limits in its record (docs/formats/topic-cuts.md). The limits are settings, and the stream's policy
// only shows them. A record without TopicRecord.limits has the old form of version 0.6, so a change calls
// convert_limits() first. Pure; any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "common/model/topic_limits.h"
#include "controller/stream/retention_rules.h"
#include "proto/records/controller.pb.h"

namespace millrace::controller::store {

// The topic's settings with each limit under its own name, whichever form the record has.
TopicSettings present_settings(const records::StreamRecord& record);
// Gives the record the present form. A limit whose rule was another is marked as carried over.
void convert_limits(records::StreamRecord& record);

// These require the present form.
bool is_carried_over(const records::TopicRecord& topic, std::string_view limit);
void set_carried_over(records::TopicRecord& topic, std::string_view limit, bool is_carried);
// Replaces the settings, and updates the stream's policy. A limit stays carried over unless it is lowered or removed.
void change_settings(records::StreamRecord& record, const TopicSettings& settings);
// Changes the limits for the bounds in which `policy` differs from `shown`. No policy at all lifts every limit.
void change_policy(records::StreamRecord& record, const std::optional<stream::RetentionPolicy>& shown,
                   const std::optional<stream::RetentionPolicy>& policy);

// Removes a limit. It stays as -1 if the topic has a default, to which it would otherwise return.
void lift_limit(TopicSettings& settings, const records::TopicRecord& topic, const char* limit);
// Gives the topic that a stream is to become the stream's policy, in the old form.
void adopt_policy(records::TopicRecord& topic, const std::optional<stream::RetentionPolicy>& policy,
                  std::int64_t partitions);
// Keeps the limits of a topic that has gained partitions. It had `before`.
void follow_partition_count(records::StreamRecord& record, std::int64_t before);

}  // namespace millrace::controller::store
