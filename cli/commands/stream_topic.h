// SPDX-License-Identifier: Apache-2.0
//
// These functions let the stream commands create a topic, change its settings, and list its partitions.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "cli/command.h"

namespace millrace::cli {

struct TopicWords {
    std::int32_t partitions = 0;     // 0: not given
    std::vector<std::string> set;    // NAME=VALUE
    std::vector<std::string> unset;  // NAME
};

// `words` outlives the parse. Creation gets --partitions and --set, and an update --set and --unset.
void add_topic_creation_options(CLI::App& command, TopicWords& words);
void add_topic_update_options(CLI::App& command, TopicWords& words);

// kInvalidArgument: a setting is malformed, unknown or named twice.
Result<TopicSettingChanges> parse_settings(const TopicWords& words);

// Runs `stream create` with --partitions. `text` is SCOPE/TOPIC.
int create_topic(const CommandLine& line, const std::string& text, const TopicWords& words, const StreamConfig& config,
                 bool if_not_exists);

// Lines with the exact name, the settings and the partitions.
std::string spelled(const TopicDescription& topic);

}  // namespace millrace::cli
