// SPDX-License-Identifier: Apache-2.0
//
// These functions let the stream commands make topics, change their settings and partitions, and list those.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "cli/command.h"
#include "cli/commands/confirmation.h"
#include "cli/commands/stream_policy.h"
#include "common/model/topic_settings.h"

namespace millrace::cli {

struct TopicWords {
    std::int32_t partitions = 0;     // 0: not given
    std::vector<std::string> set;    // NAME=VALUE
    std::vector<std::string> unset;  // NAME
    Confirmation confirmation{};
    std::string hash{};
};

// `words` outlives the parse. Creation gets --hash, an update --unset, --yes and --dry-run, and both the others.
void add_topic_creation_options(CLI::App& command, TopicWords& words);
void add_topic_update_options(CLI::App& command, TopicWords& words);

// kInvalidArgument: a setting is malformed, unknown or named twice.
Result<TopicSettingChanges> parse_settings(const TopicWords& words);

// `notes` say which settings of a topic or a group do not apply in full.
void remark_on_settings(const CommandLine& line, const std::string& owner, const TopicSettings& notes);

// Runs `stream create` with --partitions. `text` is SCOPE/TOPIC.
int create_topic(const CommandLine& line, const std::string& text, const TopicWords& words, const StreamConfig& config,
                 bool if_not_exists);

// Runs `stream update` with --partitions. It first says what will change, and asks before a stream becomes a topic.
// Returns an exit code if the command must stop here.
std::optional<int> set_partitions(const CommandLine& line, const StreamName& name, Client& client,
                                  const TopicWords& words);

// Lines with the exact name, the settings and the partitions. `segments` are the stream's current ones.
std::string spelled(const TopicDescription& topic, const std::vector<SegmentDescription>& segments);
// Applies the words about retention to a topic, and names the limits that this removes.
Result<void> change_limits(const CommandLine& line, Review& review, const StreamName& name, StreamManager& streams,
                           const PolicyWords& words, const RetentionPolicy& applied);

}  // namespace millrace::cli
