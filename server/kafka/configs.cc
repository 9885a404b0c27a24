// SPDX-License-Identifier: Apache-2.0
//
// DescribeConfigs, for topics and for this node, and DescribeClientQuotas.
#include <algorithm>
#include <set>
#include <utility>

#include "common/kafka/mirror_names.h"
#include "common/model/topic_limits.h"
#include "server/kafka/handlers.h"
#include "server/kafka/mirror_answers.h"
#include "server/kafka/replicas.h"

namespace millrace::kafka::port {
namespace {

using Described = std::vector<DescribeConfigsResponse::Config>;

Described describe_topic(const Topic& topic, bool with_synonyms, bool for_mirror) {
    Described all;
    // Tools copy or remove a topic's own settings, but leave read-only ones alone.
    for (const char* const name : kOwnLimitSettings) {
        if (!topic.settings.contains(name)) continue;
        all.push_back({.name = name,
                       .value = topic.settings.at(name),
                       .read_only = !for_mirror,
                       .config_source = for_mirror ? source_of(topic, name) : ConfigSource::kStaticBroker,
                       .config_type = ConfigType::kLong});
    }
    for (const TopicSetting& setting : topic_settings()) {
        const std::string name{setting.name};
        const std::string value{value_of(topic.settings, name)};
        const ConfigSource source = source_of(topic, name);
        all.push_back({.name = name,
                       .value = value,
                       .config_source = source,
                       .config_type = static_cast<ConfigType>(setting.type),
                       .is_default = source != ConfigSource::kTopic});
        if (!with_synonyms) continue;
        if (source != ConfigSource::kDefault) all.back().synonyms.push_back({name, value, source});
        all.back().synonyms.push_back({name, std::string{setting.initial}, ConfigSource::kDefault});
    }
    return all;
}

// Has those of a broker's settings that have a true value here.
Described describe_node(const Options& options, const ClusterMap& cluster) {
    Described all;
    const auto add = [&all](const char* name, ConfigType type, std::string_view value) {
        all.push_back({.name = name,
                       .value = std::string{value},
                       .read_only = true,
                       .config_source = ConfigSource::kStaticBroker,
                       .config_type = type});
    };
    add("auto.create.topics.enable", ConfigType::kBoolean, options.creates_topics ? "true" : "false");
    add("delete.topic.enable", ConfigType::kBoolean, "true");
    add("group.coordinator.rebalance.protocols", ConfigType::kList, "classic,consumer,share");
    add("group.consumer.assignors", ConfigType::kList, "uniform,range");
    const std::pair<const char*, std::int64_t> numbers[] = {
        {"broker.id", cluster.self},
        {"default.replication.factor", Replicas{cluster}.factor(0)},
        {"group.initial.rebalance.delay.ms", options.group_delay.count()},
        {"group.max.size", static_cast<std::int64_t>(options.group_members_max)},
        {"group.max.session.timeout.ms", options.session_max.count()},
        {"group.min.session.timeout.ms", options.session_min.count()},
        {"node.id", cluster.self},
        {"num.partitions", options.partitions},
        {"offsets.retention.minutes", options.offset_retention / std::chrono::minutes{1}}};
    for (const auto& [name, number] : numbers) add(name, ConfigType::kInt, std::to_string(number));
    constexpr std::pair<const char*, std::string_view> kOfTopics[] = {
        {"compression.type", "compression.type"},
        {"log.cleaner.delete.retention.ms", "delete.retention.ms"},
        {"log.cleaner.max.compaction.lag.ms", "max.compaction.lag.ms"},
        {"log.cleaner.min.compaction.lag.ms", "min.compaction.lag.ms"},
        {"log.cleanup.policy", "cleanup.policy"},
        {"log.message.timestamp.after.max.ms", "message.timestamp.after.max.ms"},
        {"log.message.timestamp.before.max.ms", "message.timestamp.before.max.ms"},
        {"log.message.timestamp.type", "message.timestamp.type"},
        {"log.retention.bytes", "retention.bytes"},
        {"log.retention.ms", "retention.ms"},
        {"message.max.bytes", "max.message.bytes"},
        {"min.insync.replicas", "min.insync.replicas"}};
    for (const auto& [name, of_topic] : kOfTopics)
        add(name, static_cast<ConfigType>(find_topic_setting(of_topic)->type),
            value_of(options.topic_defaults, of_topic));
    if (const auto self = std::ranges::find(cluster.nodes, cluster.self, &ClusterMap::Node::id);
        self != cluster.nodes.end()) {
        const std::string login = options.authenticator != nullptr ? "SASL_" : "";
        add("advertised.listeners", ConfigType::kList,
            login + (options.has_tls ? "SSL://" : "PLAINTEXT://") + self->address.to_string());
        if (!self->zone.empty()) add("broker.rack", ConfigType::kString, self->zone);
    }
    return all;
}

}  // namespace

// Tools remove each setting of the topic itself that their files lack, so a server's default must not look like one.
ConfigSource source_of(const Topic& topic, std::string_view setting) {
    if (!topic.settings.contains(setting)) return ConfigSource::kDefault;
    return std::ranges::count(topic.inherited, setting) > 0 ? ConfigSource::kStaticBroker : ConfigSource::kTopic;
}

// Limits belong to scopes, so no user, client id or address has a quota.
Task<DescribeClientQuotasResponse> serve(Exchange&, DescribeClientQuotasRequest) {
    co_return DescribeClientQuotasResponse{.entries = std::vector<DescribeClientQuotasResponse::Entry>{}};
}

Task<DescribeConfigsResponse> serve(Exchange& exchange, DescribeConfigsRequest request) {
    Shared& shared = exchange.shared();
    co_await shared.topics.refresh();
    const ClusterMap cluster = co_await exchange.cluster();
    const std::int32_t self = cluster.self;
    DescribeConfigsResponse response;
    // Each setting may have a synonym, and the encoded reply has the texts again.
    if (!co_await exchange.reserve_for_list(request.resources.size() * topic_settings().size() * 512))
        co_return response;
    std::set<std::pair<ResourceType, std::string_view>> seen;
    for (const auto& resource : request.resources) {
        const std::string& name = resource.resource_name;
        if (!seen.emplace(resource.resource_type, name).second) continue;
        Failure failure;
        Described configs;
        if (name == kReadersResource && is_mirror(exchange)) {
            failure = co_await add_readers(exchange, configs);
        } else if (resource.resource_type == ResourceType::kTopic) {
            const FoundTopic found = co_await exchange.find_topic(name, Permission::kDescribe);
            failure = found.failure;
            if (found.topic) configs = describe_topic(*found.topic, request.include_synonyms, is_mirror(exchange));
            if (found.topic && is_mirror(exchange)) add_identity(*found.topic, configs);
        } else if (resource.resource_type == ResourceType::kGroup) {
            failure = co_await describe_group_settings(exchange, name, request.include_synonyms, configs);
        } else if (resource.resource_type != ResourceType::kBroker) {
            failure = {Code::kInvalidRequest, "only topics, groups and brokers have settings"};
        } else if (name == std::to_string(self)) {
            configs = describe_node(shared.options, cluster);
        } else if (!name.empty()) {  // the empty name asks for the settings that were changed for all brokers
            failure = {Code::kInvalidRequest, "this broker has the id " + std::to_string(self)};
        }
        if (const auto& keys = resource.configuration_keys; keys && !keys->empty())
            std::erase_if(configs, [&keys](const auto& one) { return std::ranges::count(*keys, one.name) == 0; });
        response.results.push_back(
            {exchange.note(failure), std::move(failure.message), resource.resource_type, name, std::move(configs)});
    }
    co_return response;
}

}  // namespace millrace::kafka::port
