// SPDX-License-Identifier: Apache-2.0
//
// The parts of `millrace group` that concern Kafka's groups and queues.
#pragma once

#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include "cli/commands/confirmation.h"
#include "proto/records/kafka_groups.pb.h"

namespace millrace::cli {

struct KafkaGroupWords {
    records::KafkaGroupsRequest::Action action{};
    std::string group;                  // SCOPE/ID
    std::string to{};                   // for a reset
    std::vector<std::string> topics{};  // likewise; empty means all of the group
    bool is_forced = false;             // also while workers hold records
    Confirmation confirmation{};
};

struct ShareGroupWords {
    std::string order{};
    std::optional<std::string> dead_letters{};
    std::vector<std::string> settings{};  // NAME=VALUE
    bool is_subscriber = false;
    std::vector<std::string> removed_topics{};
};

// `message` is a group or a request.
bool names_topic(const auto& message, const std::string& name) {
    return std::ranges::count(message.topics(), name, &records::KafkaGroup::Topic::name) > 0;
}

// Parses SCOPE/ID. The id may be any text.
Result<GroupName> parse_kafka_group(const std::string& text);
Result<records::KafkaGroups> call_kafka_groups(const CommandLine& line, const records::KafkaGroupsRequest& request);
Result<records::KafkaGroup> describe_kafka_group(const CommandLine& line, const std::string& group);
// Builds the request of `group create --share`, without a call.
Result<records::KafkaGroupsRequest> share_creation(const CommandLine& line, const KafkaGroupWords& words,
                                                   const ShareGroupWords& share);

// These return the exit code.
int retry_share_group(const CommandLine& line, const std::string& group, const Confirmation& confirmation);
int create_share_group(const CommandLine& line, const KafkaGroupWords& words, const ShareGroupWords& share,
                       bool if_not_exists);
// `words` has the topics to add, and where the group starts in them.
int update_kafka_group(const CommandLine& line, const KafkaGroupWords& words, const ShareGroupWords& share);

// Returns the exit code. With `if_missing`, the user may have meant a reader group, and gets that error unless the
// Kafka group exists.
int run_kafka_group(const CommandLine& line, const KafkaGroupWords& words, std::optional<Error> if_missing = {});
// Fails if a Kafka group has the name of the reader group `group`, so that the user may have meant either.
Result<void> refuse_kafka_namesake(const CommandLine& line, const std::string& group);

// An empty scope means all.
Result<records::KafkaGroups> list_kafka_groups(const CommandLine& line, const std::string& scope);
// Asks whether the server would take the request's settings. It leaves out the topic for dead letters, which the caller
// may have yet to prepare.
Result<void> check_group_settings(const CommandLine& line, records::KafkaGroupsRequest request);
// Whether retention waits for a queue with these settings.
bool subscribes(const google::protobuf::Map<std::string, std::string>& settings);
int print_kafka_groups(const CommandLine& line, const std::string& scope, bool in_detail);

}  // namespace millrace::cli
