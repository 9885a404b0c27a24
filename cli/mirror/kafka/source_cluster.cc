// SPDX-License-Identifier: Apache-2.0
#include "cli/mirror/kafka/source_cluster.h"

#include <algorithm>
#include <array>
#include <span>

#include "common/kafka/mirror_names.h"
#include "common/wire/messages.h"

namespace millrace::mirror {
namespace {

constexpr int kQuestionMs = 5000;
constexpr const char* kGetSettings = "get the settings of the source's topics";
constexpr const char* kListGroups = "list the source's groups";

bool is_brokers_topic(std::string_view name) {
    return name == "__consumer_offsets" || name == "__transaction_state" || name == "__share_group_state" ||
           name == "__remote_log_metadata";
}

SourceConfig settings_in(const Librdkafka& rd, const rd_kafka_ConfigResource_t* resource) {
    SourceConfig config;
    std::size_t count = 0;
    const auto* const entries = rd.ConfigResource_configs(resource, &count);
    for (const rd_kafka_ConfigEntry_t* const entry : std::span{entries, count}) {
        const std::string name = rd.ConfigEntry_name(entry);
        const char* const text = rd.ConfigEntry_value(entry);
        if (text == nullptr) continue;
        if (name == kafka::kTopicIdSetting) config.id = text;
        if (name == kafka::kTopicHashSetting) config.hash = text;
        const Result<std::string> value = checked_topic_setting(name, text);
        const bool is_own = rd.ConfigEntry_source(entry) == RD_KAFKA_CONFIG_SOURCE_DYNAMIC_TOPIC_CONFIG;
        if (!is_own && !takes_effect(name)) continue;
        if (!value) config.left_out.push_back(name + "=" + text);
        if (value && (is_own || *value != value_of({}, name))) config.settings.emplace(name, *value);
        if (value && !is_own && config.settings.contains(name)) config.defaults.emplace(name, *value);
    }
    return config;
}

}  // namespace

Result<std::unique_ptr<SourceCluster>> SourceCluster::open(const Librdkafka& library, const KafkaSettings& given) {
    // An open transaction hides committed records behind it, so a copy that has only reached it is not complete.
    // The client joins no group, but librdkafka 2.0 needs the name of one when a group's coordinator has moved.
    // A Millrace makes itself known only to our client id. The user's id stays with the clients that fetch.
    MR_TRY(auto client, KafkaClient::open(library, given,
                                          {{"isolation.level", "read_uncommitted"},
                                           {"client.id", std::string{kafka::kMirrorClientId}},
                                           {"group.id", "millrace-mirror"},
                                           {"enable.auto.commit", "false"}}));
    return std::make_unique<SourceCluster>(std::move(client));
}

Result<std::map<std::string, SourceTopic>> SourceCluster::topics() {
    const Librdkafka& rd = client_->rd;
    const rd_kafka_metadata_t* found = nullptr;
    if (const auto code = rd.metadata(client_->handle(), 1, nullptr, &found, kQuestionMs))
        return client_->error_of(code, "list the source's topics");
    const RdOwned<const rd_kafka_metadata_t> metadata{found, rd.metadata_destroy};
    client_->forget_errors();
    std::map<std::string, SourceTopic> topics;
    for (const auto& one : std::span{metadata->topics, static_cast<std::size_t>(metadata->topic_cnt)}) {
        if (is_brokers_topic(one.topic)) continue;
        SourceTopic& topic = topics[one.topic];
        if (one.err != RD_KAFKA_RESP_ERR_NO_ERROR) continue;
        topic.partitions = one.partition_cnt;
        for (const auto& partition : std::span{one.partitions, static_cast<std::size_t>(one.partition_cnt)}) {
            if (partition.leader >= 0) topic.with_leader.push_back(partition.id);
            // A partition that is being moved has more.
            if (topic.replicas == 0 || partition.replica_cnt < topic.replicas) topic.replicas = partition.replica_cnt;
        }
    }
    return topics;
}

Result<std::map<PartitionName, Bounds>> SourceCluster::bounds(const std::vector<PartitionName>& partitions) {
    const Librdkafka& rd = client_->rd;
    std::map<PartitionName, Bounds> bounds;
    if (partitions.empty()) return bounds;
    for (const PartitionName& partition : partitions) bounds[partition] = {-1, -1};
    // The end comes second, so it is never below the start.
    for (const std::int64_t which : {RD_KAFKA_OFFSET_BEGINNING, RD_KAFKA_OFFSET_END}) {
        const RdOwned<rd_kafka_topic_partition_list_t> list{
            rd.topic_partition_list_new(static_cast<int>(partitions.size())), rd.topic_partition_list_destroy};
        for (const PartitionName& partition : partitions)
            rd.topic_partition_list_add(list.get(), partition.topic.c_str(), partition.index)->offset = which;
        if (const auto code = rd.offsets_for_times(client_->handle(), list.get(), kQuestionMs))
            return client_->error_of(code, "get the offsets of the source's partitions");
        for (const auto& one : std::span{list->elems, static_cast<std::size_t>(list->cnt)}) {
            Bounds& found = bounds[{one.topic, one.partition}];
            if (one.err == RD_KAFKA_RESP_ERR_NO_ERROR)
                (which == RD_KAFKA_OFFSET_END ? found.end : found.start) = one.offset;
        }
    }
    std::erase_if(bounds, [](const auto& one) { return one.second.start < 0 || one.second.end < 0; });
    return bounds;
}

Result<PartitionNumbers> SourceCluster::offsets_at(PartitionNumbers times) {
    const Librdkafka& rd = client_->rd;
    if (times.empty()) return times;
    const RdOwned<rd_kafka_topic_partition_list_t> list{rd.topic_partition_list_new(static_cast<int>(times.size())),
                                                        rd.topic_partition_list_destroy};
    for (const auto& [partition, time] : times)
        rd.topic_partition_list_add(list.get(), partition.topic.c_str(), partition.index)->offset = time;
    const std::string doing = "get the age of the source's records";
    if (const auto code = rd.offsets_for_times(client_->handle(), list.get(), kQuestionMs))
        return client_->error_of(code, doing);
    for (const auto& one : std::span{list->elems, static_cast<std::size_t>(list->cnt)}) {
        if (one.err != RD_KAFKA_RESP_ERR_NO_ERROR) return client_->error_of(one.err, doing);
        // The library leaves the time in place if no broker has answered for the partition.
        if (std::exchange(times[{one.topic, one.partition}], one.offset) == one.offset)
            return client_->error_of(RD_KAFKA_RESP_ERR_LEADER_NOT_AVAILABLE, doing);
    }
    return times;
}

SourceCluster::Question SourceCluster::prepare() {
    const Librdkafka& rd = client_->rd;
    Question question{{rd.queue_new(client_->handle()), rd.queue_destroy},
                      {rd.AdminOptions_new(client_->handle(), RD_KAFKA_ADMIN_OP_ANY), rd.AdminOptions_destroy}};
    std::array<char, 128> why{};
    rd.AdminOptions_set_request_timeout(question.options.get(), kQuestionMs, why.data(), why.size());
    return question;
}

Result<RdOwned<rd_kafka_event_t>> SourceCluster::answer_to(const Question& question, const std::string& doing) {
    const Librdkafka& rd = client_->rd;
    // The library answers each request, at the latest when its time is up.
    RdOwned<rd_kafka_event_t> event{rd.queue_poll(question.queue.get(), 4 * kQuestionMs), rd.event_destroy};
    if (const auto code = event ? rd.event_error(event.get()) : RD_KAFKA_RESP_ERR__TIMED_OUT)
        return client_->error_of(code, doing);
    return Result<RdOwned<rd_kafka_event_t>>{std::move(event)};
}

Result<RdOwned<rd_kafka_event_t>> SourceCluster::describe(const std::vector<std::string>& topics) {
    const Librdkafka& rd = client_->rd;
    std::vector<rd_kafka_ConfigResource_t*> asked;
    asked.reserve(topics.size());
    for (const std::string& topic : topics)
        asked.push_back(rd.ConfigResource_new(RD_KAFKA_RESOURCE_TOPIC, topic.c_str()));
    const Question question = prepare();
    rd.DescribeConfigs(client_->handle(), asked.data(), asked.size(), question.options.get(), question.queue.get());
    std::ranges::for_each(asked, rd.ConfigResource_destroy);
    return answer_to(question, kGetSettings);
}

Result<std::map<std::string, Result<SourceConfig>>> SourceCluster::settings(const std::vector<std::string>& topics) {
    const Librdkafka& rd = client_->rd;
    std::map<std::string, Result<SourceConfig>> all;
    if (topics.empty()) return all;
    MR_TRY(const auto event, describe(topics));
    std::size_t count = 0;
    const auto* const resources = rd.DescribeConfigs_result_resources(event.get(), &count);
    for (const rd_kafka_ConfigResource_t* const resource : std::span{resources, count}) {
        const auto code = rd.ConfigResource_error(resource);
        all.emplace(rd.ConfigResource_name(resource),
                    code ? Result<SourceConfig>{client_->error_of(code, kGetSettings)} : settings_in(rd, resource));
    }
    return all;
}

Result<std::optional<std::multimap<std::string, std::string>>> SourceCluster::readers() {
    const Librdkafka& rd = client_->rd;
    MR_TRY(const auto event, describe({std::string{kafka::kReadersResource}}));
    std::optional<std::multimap<std::string, std::string>> readers;
    std::size_t count = 0;
    const auto* const resources = rd.DescribeConfigs_result_resources(event.get(), &count);
    const auto code = count == 1 ? rd.ConfigResource_error(resources[0]) : RD_KAFKA_RESP_ERR__BAD_MSG;
    if (code == RD_KAFKA_RESP_ERR_REQUEST_TIMED_OUT) return client_->error_of(code, "list the source's readers");
    if (code != RD_KAFKA_RESP_ERR_NO_ERROR) return readers;
    readers.emplace();
    const auto* const entries = rd.ConfigResource_configs(resources[0], &count);
    for (const rd_kafka_ConfigEntry_t* const entry : std::span{entries, count}) {
        if (const char* const stream = rd.ConfigEntry_value(entry))
            readers->emplace(stream, rd.ConfigEntry_name(entry));
    }
    return readers;
}

Result<std::set<std::string>> SourceCluster::consumer_groups() {
    const Librdkafka& rd = client_->rd;
    const Question question = prepare();
    rd.ListConsumerGroups(client_->handle(), question.options.get(), question.queue.get());
    MR_TRY(const auto event, answer_to(question, kListGroups));
    std::size_t count = 0;
    if (const auto* const errors = rd.ListConsumerGroups_result_errors(event.get(), &count); count > 0)
        return client_->error_of(rd.error_code(errors[0]), kListGroups);
    std::set<std::string> groups;
    const auto* const listed = rd.ListConsumerGroups_result_valid(event.get(), &count);
    for (const auto* const group : std::span{listed, count}) groups.emplace(rd.ConsumerGroupListing_group_id(group));
    return groups;
}

// Only the library's older call lists the groups of other protocols, but one broker's answer hides another's error
// there. The newer call reports every error, so it runs before and after, and its groups must all be listed.
Result<std::vector<SourceGroup>> SourceCluster::groups() {
    const Librdkafka& rd = client_->rd;
    MR_TRY(std::set<std::string> before, consumer_groups());
    const rd_kafka_group_list* found = nullptr;
    const auto code = rd.list_groups(client_->handle(), nullptr, &found, kQuestionMs);
    const RdOwned<const rd_kafka_group_list> list{found, rd.group_list_destroy};
    if (code != RD_KAFKA_RESP_ERR_NO_ERROR) return client_->error_of(code, kListGroups);
    MR_TRY(const std::set<std::string> after, consumer_groups());
    std::vector<SourceGroup> groups;
    for (const auto& one : std::span{list->groups, static_cast<std::size_t>(list->group_cnt)}) {
        const bool is_consumers = before.erase(one.group) > 0 || after.contains(one.group);
        const bool is_described = one.err == RD_KAFKA_RESP_ERR_NO_ERROR && std::string_view{one.state} != "Dead";
        groups.push_back({one.group, !is_consumers && !is_described, one.member_cnt > 0});
    }
    if (std::ranges::any_of(before, [&](const std::string& name) { return after.contains(name); }))
        return client_->error_of(RD_KAFKA_RESP_ERR__PARTIAL, kListGroups);
    return groups;
}

Result<std::vector<GroupOffset>> SourceCluster::offsets_in(const Question& question, const std::string& group) {
    const Librdkafka& rd = client_->rd;
    const std::string doing = "get the offsets of the source's group " + wire::quoted(group);
    MR_TRY(const auto event, answer_to(question, doing));
    std::vector<GroupOffset> offsets;
    std::size_t count = 0;
    const auto* const results = rd.ListConsumerGroupOffsets_result_groups(event.get(), &count);
    for (const rd_kafka_group_result_t* const result : std::span{results, count}) {
        if (const rd_kafka_error_t* const error = rd.group_result_error(result))
            return client_->error_of(rd.error_code(error), doing);
        const rd_kafka_topic_partition_list_t* const list = rd.group_result_partitions(result);
        if (list == nullptr) continue;
        for (const auto& one : std::span{list->elems, static_cast<std::size_t>(list->cnt)}) {
            if (one.err != RD_KAFKA_RESP_ERR_NO_ERROR) return client_->error_of(one.err, doing);
            if (one.offset < 0) continue;
            offsets.push_back({{one.topic, one.partition}, one.offset});
            if (one.metadata != nullptr)
                offsets.back().metadata.assign(static_cast<char*>(one.metadata), one.metadata_size);
        }
    }
    return offsets;
}

std::vector<Result<std::vector<GroupOffset>>> SourceCluster::offsets(const std::vector<SourceGroup>& groups) {
    const Librdkafka& rd = client_->rd;
    std::vector<Question> questions;
    for (const SourceGroup& group : groups) {
        const Question& question = questions.emplace_back(prepare());
        rd_kafka_ListConsumerGroupOffsets_t* asked = rd.ListConsumerGroupOffsets_new(group.name.c_str(), nullptr);
        rd.ListConsumerGroupOffsets(client_->handle(), &asked, 1, question.options.get(), question.queue.get());
        rd.ListConsumerGroupOffsets_destroy(asked);
    }
    std::vector<Result<std::vector<GroupOffset>>> all;
    all.reserve(groups.size());
    for (std::size_t i = 0; i < groups.size(); ++i) all.push_back(offsets_in(questions[i], groups[i].name));
    return all;
}

}  // namespace millrace::mirror
