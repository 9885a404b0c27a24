// SPDX-License-Identifier: Apache-2.0
//
// Formats Kafka's groups and queues for `millrace group`. Pure functions; any thread.
#pragma once

#include <string>

#include "proto/records/kafka_groups.pb.h"

namespace millrace::cli {

// Kafka's clients choose their texts, so this escapes control characters.
std::string kafka_text(const std::string& text);
// A negative number means that there is none.
std::string kafka_number(std::int64_t number);
std::string kafka_name(const records::KafkaGroup& group);
std::string kafka_lag(const records::KafkaGroup& group);
std::string kafka_group_as_tables(const records::KafkaGroup& group);
std::string kafka_groups_as_table(const records::KafkaGroups& list);

}  // namespace millrace::cli
