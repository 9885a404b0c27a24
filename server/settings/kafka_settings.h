// SPDX-License-Identifier: Apache-2.0
//
// The section "Kafka" of a server's settings.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "common/config/settings_set.h"
#include "common/model/topic_settings.h"

namespace millrace::server {

struct KafkaListener {
    std::string name;
    std::uint16_t port = 0;
    Endpoint advertised;
};

struct KafkaSettings {
    using Text = config::Setting<std::string>;

    explicit KafkaSettings(config::SettingsSet& set) : owner{set} {}

    config::SettingsSet& owner;
    config::Section section{owner, "Kafka"};
    Text port{owner,
              "kafka-port",
              "off",
              "Port for Kafka's clients, usually 9092; 0 picks a free port",
              {.placeholder = "PORT|off", .allow_empty = false}};
    Text advertise{
        owner,
        "kafka-advertise",
        "",
        "HOST, HOST:PORT or :PORT at which Kafka's clients reach this server, such as behind a port mapping; "
        "defaults to advertise and kafka-port",
        {.placeholder = "ADDRESS"}};
    Text listeners{owner,
                   "kafka-listeners",
                   "",
                   "Further Kafka ports for other networks, each with the address that its clients use, such as "
                   "'containers:29092=node1,outside:9094=one.example.org:31001'; give all nodes the same names",
                   {.placeholder = "LIST"}};
    Text scope{owner,
               "kafka-scope",
               "kafka",
               "Scope of the topics, unless a login name such as shop:ann selects another",
               {.placeholder = "NAME", .allow_empty = false}};
    config::Setting<config::Choice> create_topics{owner,
                                                  "kafka-create-topics",
                                                  config::Choice{"on"},
                                                  "Whether a client may create a topic by using it",
                                                  {.words = {"on", "off"}}};
    config::Setting<std::uint64_t> partitions{owner,
                                              "kafka-partitions",
                                              1,
                                              "Number of partitions of a topic whose creator names none",
                                              {.min = 1, .max = kMaxPartitions}};
    Text topic_defaults{owner,
                        "kafka-topic-defaults",
                        "",
                        "Defaults of the topics that Kafka's clients create from now on, such as "
                        "'retention.ms=604800000 max.message.bytes=4000000'",
                        {.placeholder = "SETTINGS"}};
    Text group_defaults{
        owner,
        "kafka-group-defaults",
        "",
        "Values for the settings that a consumer group or a share group lacks, such as "
        "'share.record.lock.duration.ms=60000 consumer.session.timeout.ms=20000'; give all nodes the same",
        {.placeholder = "SETTINGS"}};
    config::Setting<std::uint64_t> group_members_max{
        owner, "kafka-group-members-max", 4096, "Most members of one Kafka group", {.min = 1, .max = 4096}};
    config::Setting<config::Duration> session_min{owner,
                                                  "kafka-session-min-seconds",
                                                  std::chrono::seconds{6},
                                                  "Shortest session timeout that a member of a Kafka group may ask for",
                                                  {.min = std::chrono::seconds{0}, .max = std::chrono::days{24}}};
    config::Setting<config::Duration> session_max{owner,
                                                  "kafka-session-max-seconds",
                                                  std::chrono::minutes{30},
                                                  "Longest session timeout that a member of a Kafka group may ask for",
                                                  {.min = std::chrono::seconds{1}, .max = std::chrono::days{24}}};
    config::Setting<config::Duration> group_delay{
        owner,
        "kafka-group-delay-seconds",
        std::chrono::seconds{3},
        "How long an empty Kafka group waits for more members before it assigns partitions",
        {.min = std::chrono::seconds{0}, .max = std::chrono::minutes{5}}};
    config::Setting<config::Duration> offset_retention{
        owner,
        "kafka-offset-retention-seconds",
        std::chrono::days{7},
        "How long a Kafka group keeps the offsets that none of its members uses; unless this is set, they "
        "stay beyond that while their records do and memory suffices",
        {.min = std::chrono::minutes{1}, .max = std::chrono::days{3650}}};
    config::Setting<config::ByteSize> memory{
        owner,
        "kafka-memory-bytes",
        {512 << 20},
        "Memory for queues, consumer groups, fetched records, expanded batches and large requests; "
        "without kafka-port, a quarter of the default",
        {.min = config::ByteSize{32 << 20}, .max = config::ByteSize{64ull << 30}}};

    // REQUIRES for all of these: loaded.
    Result<void> validate() const;
    Result<TopicSettings> defaults_of_topics() const;
    Result<TopicSettings> defaults_of_groups() const;
    // Empty while the port is off.
    std::optional<std::uint16_t> listening_port() const;
    // Replaces the parts of `usual` that kafka-advertise gives.
    Endpoint advertised(Endpoint usual) const;
    std::vector<KafkaListener> further_listeners() const;
    // Null unless Kafka's clients are served on this port, and it is not 0.
    const Text* setting_with_port(std::uint64_t number) const;
};

}  // namespace millrace::server
