// SPDX-License-Identifier: Apache-2.0
//
// Asks the source's brokers about their topics and groups.
// Thread rule: one thread at a time, and never an executor, because each call blocks for up to some seconds.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "cli/mirror/kafka/librdkafka.h"
#include "common/model/topic_settings.h"

namespace millrace::mirror {

struct SourceTopic {
    std::int32_t partitions = 0;  // 0 if the source has not described the topic this time
    std::vector<std::int32_t> with_leader{};
    std::int32_t replicas = 0;
};

struct SourceConfig {
    // Those of the topic itself that Millrace knows, and the brokers' defaults where they take effect in Millrace.
    TopicSettings settings;
    TopicSettings defaults;             // those among them that come from the brokers
    std::vector<std::string> left_out;  // the topic's other settings, as NAME=VALUE
    std::string id;                     // empty unless the source is a Millrace
    std::string hash;                   // likewise
};

struct SourceGroup {
    std::string name;
    bool is_opaque = false;  // the classic calls do not describe it, as with a Streams group or a share group
    bool has_members = false;
};

struct GroupOffset {
    PartitionName partition;
    std::int64_t offset = 0;
    std::string metadata{};
    bool operator==(const GroupOffset&) const = default;
};

// The errors are those of KafkaClient::error_of().
class SourceCluster {
public:
    static Result<std::unique_ptr<SourceCluster>> open(const Librdkafka& library, const KafkaSettings& given);
    explicit SourceCluster(std::unique_ptr<KafkaClient> client) : client_{std::move(client)} {}

    // Leaves out the brokers' own topics.
    Result<std::map<std::string, SourceTopic>> topics();
    // The ends count open transactions too. Leaves out the partitions that have an error.
    Result<std::map<PartitionName, Bounds>> bounds(const std::vector<PartitionName>& partitions);
    // Returns the first offset from each time on, or -1. Fails if a partition has an error.
    Result<PartitionNumbers> offsets_at(PartitionNumbers times);
    Result<std::map<std::string, Result<SourceConfig>>> settings(const std::vector<std::string>& topics);
    // Returns the titles of a Millrace's reader groups and bookmarks, by stream. Empty if it does not tell them.
    Result<std::optional<std::multimap<std::string, std::string>>> readers();
    // Returns the groups of every protocol.
    Result<std::vector<SourceGroup>> groups();
    // Asks for all groups at once.
    std::vector<Result<std::vector<GroupOffset>>> offsets(const std::vector<SourceGroup>& groups);

private:
    // One request of the library's admin interface.
    struct Question {
        RdOwned<rd_kafka_queue_t> queue;
        RdOwned<rd_kafka_AdminOptions_t> options;
    };
    Question prepare();
    Result<RdOwned<rd_kafka_event_t>> describe(const std::vector<std::string>& topics);
    Result<std::set<std::string>> consumer_groups();
    Result<RdOwned<rd_kafka_event_t>> answer_to(const Question& question, const std::string& doing);
    Result<std::vector<GroupOffset>> offsets_in(const Question& question, const std::string& group);

    std::unique_ptr<KafkaClient> client_;
};

}  // namespace millrace::mirror
