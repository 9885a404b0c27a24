// SPDX-License-Identifier: Apache-2.0
//
// The settings of topics, under Kafka's names. Some take effect. Millrace only stores and returns the others, because
// Kafka's programs set them and read them back. Pure; any thread.
#pragma once

#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <string_view>

#include "common/base/result.h"
#include "common/model/topic.h"

namespace millrace {

struct TopicSetting {
    // The numbers are those of Kafka's DescribeConfigs.
    enum class Type : std::uint8_t { kBoolean = 1, kString = 2, kInt = 3, kLong = 5, kDouble = 6, kList = 7 };

    std::string_view name;
    Type type = Type::kString;
    std::string_view initial;
    std::int64_t min = INT64_MIN;  // of a whole number
    std::int64_t max = INT64_MAX;
    std::string_view choices{};  // separated by commas; empty: any text
};

// All known settings, sorted by name.
std::span<const TopicSetting> topic_settings();
// Null if the name is unknown.
const TopicSetting* find_topic_setting(std::string_view name);
// Whether Millrace acts on the setting, and does not only store it.
bool takes_effect(std::string_view name);

// The settings that a user has given a topic, by name. The others have their initial values.
using TopicSettings = std::map<std::string, std::string, std::less<>>;

// Says why the value does not apply in full on any topic, such as "no effect". Empty if it does.
std::string setting_note(std::string_view name, std::string_view value);
// Such notes by name, also for the settings that the topic's other settings switch off.
TopicSettings setting_notes(const TopicSettings& settings);

// Returns the value in its usual form, such as "compact,delete" for " compact, delete". kInvalidArgument: the name is
// unknown, or the value does not suit it.
Result<std::string> checked_topic_setting(std::string_view name, std::string_view value);
// Likewise for any setting of this form, such as a group's.
Result<std::string> checked_setting(const TopicSetting& setting, std::string_view value);
// Quotes a user's text for a message.
std::string shown_setting(std::string_view text);
// Checks the rules that involve several settings. kInvalidArgument.
Result<void> check_together(const TopicSettings& settings);

// The refusal of more partitions for a compacted topic that has records. It names a command that copies the topic.
Error compacted_keys_would_move(const std::string& scope, const std::string& topic, const TopicSettings& settings,
                                bool kafka_hash, std::int32_t partitions);

// The given value, or else the initial one. REQUIRES: the name is known.
std::string_view value_of(const TopicSettings& settings, std::string_view name);
// The same for a whole number.
std::int64_t number_of(const TopicSettings& settings, std::string_view name);

PartitionSettings to_partition_settings(const TopicSettings& settings, std::int64_t version);
// The inverse, as far as a store knows them. It leaves out the initial values.
TopicSettings to_topic_settings(const PartitionSettings& settings);

}  // namespace millrace
