// SPDX-License-Identifier: Apache-2.0
//
// DescribeConfigs, for topics and for this node.
#include <algorithm>
#include <set>
#include <utility>

#include "common/kafka/mirror_names.h"
#include "server/kafka/handlers.h"

namespace millrace::kafka::port {
namespace {

using Described = std::vector<DescribeConfigsResponse::Config>;

Described describe_topic(const Topic& topic, bool with_synonyms) {
    Described all;
    for (const TopicSetting& setting : topic_settings()) {
        const std::string name{setting.name};
        const std::string value{value_of(topic.settings, name)};
        const bool is_given = topic.settings.contains(name);
        all.push_back({.name = name,
                       .value = value,
                       .config_source = is_given ? ConfigSource::kTopic : ConfigSource::kDefault,
                       .config_type = static_cast<ConfigType>(setting.type)});
        if (!with_synonyms) continue;
        if (is_given) all.back().synonyms.push_back({name, value, ConfigSource::kTopic});
        all.back().synonyms.push_back({name, std::string{setting.initial}, ConfigSource::kDefault});
    }
    return all;
}

// Has the settings by which Kafka's programs learn the defaults of new topics.
Described describe_node(const Options& options, std::int32_t id) {
    Described all;
    const auto add = [&all](const char* name, ConfigType type, std::string_view value) {
        all.push_back({.name = name,
                       .value = std::string{value},
                       .read_only = true,
                       .config_source = ConfigSource::kStaticBroker,
                       .config_type = type});
    };
    add("auto.create.topics.enable", ConfigType::kBoolean, options.creates_topics ? "true" : "false");
    add("broker.id", ConfigType::kInt, std::to_string(id));
    add("default.replication.factor", ConfigType::kInt, "1");
    add("delete.topic.enable", ConfigType::kBoolean, "true");
    add("log.cleanup.policy", ConfigType::kList, value_of({}, "cleanup.policy"));
    add("log.message.timestamp.type", ConfigType::kString, value_of({}, "message.timestamp.type"));
    add("log.retention.bytes", ConfigType::kLong, value_of({}, "retention.bytes"));
    add("log.retention.ms", ConfigType::kLong, value_of({}, "retention.ms"));
    add("message.max.bytes", ConfigType::kInt, value_of({}, "max.message.bytes"));
    add("min.insync.replicas", ConfigType::kInt, value_of({}, "min.insync.replicas"));
    add("node.id", ConfigType::kInt, std::to_string(id));
    add("num.partitions", ConfigType::kInt, std::to_string(options.partitions));
    return all;
}

}  // namespace

Task<DescribeConfigsResponse> serve(Exchange& exchange, DescribeConfigsRequest request) {
    Shared& shared = exchange.shared();
    co_await shared.topics.refresh();
    const std::int32_t self = (co_await shared.control.cluster()).self;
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
        if (resource.resource_type == ResourceType::kTopic) {
            const FoundTopic found = co_await exchange.find_topic(name, Permission::kRead);
            failure = found.failure;
            if (found.topic) configs = describe_topic(*found.topic, request.include_synonyms);
            if (found.topic && exchange.header().client_id.value_or("") == kMirrorClientId) {
                configs.push_back({.name = std::string{kTopicIdSetting},
                                   .value = std::to_string(found.topic->id),
                                   .read_only = true,
                                   .config_source = ConfigSource::kDefault,
                                   .config_type = ConfigType::kString});
            }
        } else if (resource.resource_type != ResourceType::kBroker) {
            failure = {Code::kInvalidRequest, "only topics and brokers have settings"};
        } else if (name == std::to_string(self)) {
            configs = describe_node(shared.options, self);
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
