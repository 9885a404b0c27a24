// SPDX-License-Identifier: Apache-2.0
//
// The settings of groups in Kafka's calls. Clients send these to any node, which passes them to the coordinator.
#include <utility>

#include "common/runtime/crossing.h"
#include "server/kafka/group_requests.h"
#include "server/kafka/handlers.h"

namespace millrace::kafka::port {
namespace {

// These calls have no coordinator in Kafka, so clients do not expect its codes.
Failure settings_failure(const Error& error) {
    Failure failure = failure_in_group(error);
    if (failure.code == Code::kCoordinatorLoadInProgress) failure.code = Code::kRequestTimedOut;
    return failure;
}

}  // namespace

Task<Failure> describe_group_settings(Exchange& exchange, std::string id, bool with_synonyms,
                                      std::vector<DescribeConfigsResponse::Config>& all) {
    const auto group = co_await administer(exchange, records::KafkaGroupsRequest::TERMS, std::move(id));
    if (!group) co_return settings_failure(group.error());
    const groups::GroupSettings& defaults = exchange.shared().options.group_defaults;
    for (const TopicSetting& setting : groups::group_settings()) {
        const std::string name{setting.name};
        DescribeConfigsResponse::Config config{.name = name, .config_type = static_cast<ConfigType>(setting.type)};
        auto& values = config.synonyms;  // the first one applies
        if (group->settings().contains(name))
            values.push_back({name, group->settings().at(name), ConfigSource::kGroup});
        if (defaults.contains(name)) values.push_back({name, defaults.at(name), ConfigSource::kStaticBroker});
        values.push_back({name, std::string{setting.initial}, ConfigSource::kDefault});
        config.value = values.front().value;
        config.config_source = values.front().source;
        config.is_default = config.config_source != ConfigSource::kGroup;
        if (!with_synonyms) values.clear();
        all.push_back(std::move(config));
    }
    co_return Failure{};
}

Task<Failure> alter_group_settings(Exchange& exchange, std::string id,
                                   std::vector<IncrementalAlterConfigsRequest::Config> changes, bool only_checks) {
    groups::GroupSettings settings;
    for (const auto& change : changes) {
        const bool sets = change.config_operation == ConfigOperation::kSet;
        if (sets ? !change.value : change.config_operation != ConfigOperation::kDelete)
            co_return Failure{Code::kInvalidConfig, "a group's setting can only be set to a value, or deleted"};
        // The check comes first because protobuf takes only UTF-8.
        const Result<std::string> value =
            groups::checked_group_setting(change.name, sets ? change.value : std::nullopt);
        if (!value) co_return settings_failure(value.error());
        if (!settings.emplace(change.name, *value).second)
            co_return Failure{Code::kInvalidRequest, "the request names the setting " + change.name + " twice"};
    }
    if (exchange.header().call == Call::kAlterConfigs) {
        for (const TopicSetting& setting : groups::group_settings()) settings.emplace(setting.name, "");
    }
    const auto done =
        co_await administer(exchange, records::KafkaGroupsRequest::CONFIGURE, std::move(id), settings, only_checks);
    co_return done ? Failure{} : settings_failure(done.error());
}

}  // namespace millrace::kafka::port
