// SPDX-License-Identifier: Apache-2.0
//
// The calls that create, change and delete topics. They reach the controller with the caller's own credentials, so its
// guard checks the permissions and the limits, and writes the audit log.
#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "proto/controller/controller.pb.h"
#include "proto/controller/methods.h"
#include "proto/records/topic_calls.pb.h"
#include "server/kafka/handlers.h"
#include "server/kafka/replicas.h"

namespace millrace::kafka::port {
namespace {

namespace pravega = io::pravega::controller::stream::api::grpc::v1;
using Change = records::TopicRequest::Change;

records::TopicRequest request_for(const Exchange& exchange, const std::string& topic, bool validate_only = false) {
    records::TopicRequest request;
    request.set_scope(exchange.caller().scope);
    request.set_topic(topic);
    request.set_validate_only(validate_only);
    return request;
}

Task<Result<records::Topic>> call_as_user(Exchange& exchange, const proto::TopicCall& method,
                                          const records::TopicRequest& request, Deadline deadline) {
    return exchange.shared().control.call(method, request, deadline, exchange.caller().credentials);
}

Failure check_name(const std::string& topic) {
    const Result<void> named = check_topic_name(topic);
    return named ? Failure{} : Failure{Code::kInvalidTopicException, named.error().detail()};
}

// The check comes first because protobuf takes only UTF-8.
Failure add_change(records::TopicRequest& request, const std::string& name, const NullableString& value,
                   ConfigOperation operation = ConfigOperation::kSet) {
    if (!Change::Operation_IsValid(static_cast<int>(operation)))
        return {Code::kInvalidRequest, "the operation on a setting is unknown"};
    const TopicSetting* const setting = find_topic_setting(name);
    const bool needs_value = operation != ConfigOperation::kDelete;
    if (setting == nullptr && !needs_value) return {};  // no topic has it
    if (setting != nullptr && needs_value && !value) return {Code::kInvalidConfig, name + " needs a value"};
    const Result<std::string> checked = checked_topic_setting(name, setting == nullptr ? ""
                                                                    : needs_value      ? std::string_view{*value}
                                                                                       : setting->initial);
    if (!checked) return {Code::kInvalidConfig, checked.error().detail()};
    if (std::ranges::count(request.settings(), name, &Change::name) > 0)
        return {Code::kInvalidRequest, "the request names the setting " + name + " twice"};
    Change& change = *request.add_settings();
    change.set_name(name);
    change.set_operation(static_cast<Change::Operation>(operation));
    if (needs_value) change.set_value(*checked);
    return {};
}

Task<FoundTopic> create_topic(Exchange& exchange, records::TopicRequest request, Deadline deadline) {
    Shared& shared = exchange.shared();
    request.set_request(exchange.loop().runtime.random.next() | 1);
    request.set_kafka_hash(true);
    for (const auto& [name, value] : shared.options.topic_defaults) {
        Change& one = *request.add_defaults();
        one.set_name(name);
        one.set_value(value);
    }
    auto made = co_await call_as_user(exchange, proto::kCreateTopicMethod, request, deadline);
    // The guard has let the caller pass, so only the scope is missing. Other scopes are an operator's to create.
    if (!made && made.error().is(ErrorCode::kNotFound) && request.scope() == shared.options.scope) {
        pravega::ScopeInfo scope;
        scope.set_scope(request.scope());
        const auto status = co_await shared.control.call(proto::kCreateScopeMethod, scope, deadline);
        if (!status) co_return FoundTopic{.failure = failure_of(status.error())};
        made = co_await call_as_user(exchange, proto::kCreateTopicMethod, request, deadline);
    }
    if (made) co_return FoundTopic{shared.topics.to_topic(request.scope(), *made)};
    if (!made.error().is(ErrorCode::kNotFound))
        co_return FoundTopic{.failure = failure_of(made.error(), Code::kInvalidConfig)};
    co_return FoundTopic{.failure = {Code::kPolicyViolation, "the scope " + request.scope() +
                                                                 " does not exist. Run 'millrace scope create " +
                                                                 request.scope() + "'"}};
}

// The cluster decides where partitions lie, so assignments only give the numbers of partitions and replicas.
Failure translate(const CreateTopicsRequest::Topic& topic, const Options& options, const Replicas& replicas,
                  records::TopicRequest& request) {
    if (Failure failure = check_name(topic.name)) return failure;
    std::int64_t partitions = topic.num_partitions == -1 ? options.partitions : topic.num_partitions;
    if (!topic.assignments.empty()) {
        if (topic.num_partitions != -1 || topic.replication_factor != -1)
            return {Code::kInvalidRequest, "give either assignments, or the numbers of partitions and replicas"};
        std::set<std::int32_t> indexes;
        for (const auto& assignment : topic.assignments) indexes.insert(assignment.partition_index);
        partitions = std::ssize(topic.assignments);
        if (std::ssize(indexes) != partitions || *indexes.begin() != 0 || *indexes.rbegin() != partitions - 1)
            return {Code::kInvalidReplicaAssignment, "the assignments must name each partition from 0 on once"};
        const std::size_t factor = topic.assignments.front().broker_ids.size();
        for (const auto& assignment : topic.assignments) {
            if (Failure failure = replicas.check(assignment.broker_ids, factor)) return failure;
        }
        request.set_replicas(static_cast<std::int32_t>(factor));
    }
    if (const Result<void> fits = check_partition_count(partitions); !fits)
        return {Code::kInvalidPartitions, fits.error().detail()};
    if (topic.replication_factor < 1 && topic.replication_factor != -1)
        return {Code::kInvalidReplicationFactor, "the replication factor must be at least 1, or -1 for the default"};
    if (topic.replication_factor > 0) request.set_replicas(topic.replication_factor);
    request.set_partitions(static_cast<std::int32_t>(partitions));
    for (const ConfigValue& config : topic.configs) {
        if (Failure failure = add_change(request, config.name, config.value)) return failure;
    }
    return {};
}

// Counts how often a request names each topic. Kafka answers once, and refuses a repeated one.
template <class Items, class Name>
std::map<std::string, std::size_t> count_names(const Items& items, Name name) {
    std::map<std::string, std::size_t> counts;
    for (const auto& item : items) ++counts[std::invoke(name, item)];
    return counts;
}

Failure repeated_topic() { return {Code::kInvalidRequest, "the request names the topic more than once"}; }

Task<Failure> add_partitions(Exchange& exchange, const CreatePartitionsRequest::Topic& asked, bool validate_only,
                             Deadline deadline) {
    if (check_name(asked.name)) co_return Failure{Code::kUnknownTopicOrPartition};
    const FoundTopic found = co_await exchange.find_topic(asked.name, Permission::kReadUpdate);
    if (found.failure) co_return found.failure;
    const std::int64_t added = asked.count - std::ssize(found.topic->partitions);
    if (added <= 0) {
        co_return Failure{Code::kInvalidPartitions, "the topic has " + std::to_string(found.topic->partitions.size()) +
                                                        " partitions already. Ask for more"};
    }
    if (asked.assignments && std::ssize(*asked.assignments) != added)
        co_return Failure{Code::kInvalidReplicaAssignment, "give one assignment for each new partition, or none"};
    if (asked.assignments) {
        const Replicas replicas{(co_await exchange.shared().control.cluster()).for_kafka_clients()};
        const auto factor = static_cast<std::size_t>(replicas.factor(found.topic->replicas));
        for (const auto& assignment : *asked.assignments) {
            if (Failure failure = replicas.check(assignment.broker_ids, factor)) co_return failure;
        }
    }
    records::TopicRequest request = request_for(exchange, asked.name, validate_only);
    request.set_id(found.topic->id);
    request.set_partitions(asked.count);
    const auto done = co_await call_as_user(exchange, proto::kPartitionTopicMethod, request, deadline);
    co_return done ? Failure{} : failure_of(done.error(), Code::kInvalidPartitions);
}

// With an id other than 0, a later topic of the same name stays.
Task<Failure> delete_topic(Exchange& exchange, std::string name, std::uint64_t id, Deadline deadline) {
    if (check_name(name)) co_return Failure{Code::kUnknownTopicOrPartition};
    records::TopicRequest request = request_for(exchange, name);
    request.set_id(id);
    const auto deleted = co_await call_as_user(exchange, proto::kDeleteTopicMethod, request, deadline);
    if (!deleted && id != 0 && deleted.error().is(ErrorCode::kNotFound)) co_return Failure{Code::kUnknownTopicId};
    co_return deleted ? Failure{} : failure_of(deleted.error());
}

// Has only the topics that the caller may see, because an answer reveals the name.
Task<Result<std::map<TopicId, TopicHandle>>> topics_by_id(Exchange& exchange) {
    const Caller& caller = exchange.caller();
    co_await exchange.shared().topics.refresh();
    MR_CO_TRY(const TopicList all, co_await exchange.shared().topics.list(caller.scope));
    std::map<TopicId, TopicHandle> by_id;
    for (const TopicHandle& topic : *all) {
        if (caller.may(Permission::kRead, auth::stream_resource(caller.scope, topic->name)))
            by_id[id_of(*topic)] = topic;
    }
    co_return by_id;
}

ConfigOperation operation_of(const ConfigValue&) { return ConfigOperation::kSet; }
ConfigOperation operation_of(const IncrementalAlterConfigsRequest::Config& config) { return config.config_operation; }

template <class Alteration>
Task<std::vector<ResourceOutcome>> alter_configs(Exchange& exchange, Alteration alteration) {
    const Deadline deadline = exchange.deadline_of(0);
    std::map<std::pair<ResourceType, std::string>, std::size_t> counts;
    for (const auto& resource : alteration.resources) ++counts[{resource.resource_type, resource.resource_name}];
    std::vector<ResourceOutcome> outcomes;
    for (const auto& resource : alteration.resources) {
        const bool is_repeated = counts.at({resource.resource_type, resource.resource_name}) > 1;
        if (resource.resource_type == ResourceType::kGroup) {
            std::vector<IncrementalAlterConfigsRequest::Config> changes;
            for (const auto& one : resource.configs)
                changes.push_back({.name = one.name, .config_operation = operation_of(one), .value = one.value});
            Failure failure{Code::kInvalidRequest, "the request names the group more than once"};
            if (!is_repeated)
                failure =
                    co_await alter_group_settings(exchange, resource.resource_name, changes, alteration.validate_only);
            outcomes.push_back({exchange.note(failure), failure ? failure.message : NullableString{},
                                resource.resource_type, resource.resource_name});
            continue;
        }
        Failure failure = check_name(resource.resource_name);
        if (resource.resource_type != ResourceType::kTopic)
            failure = {Code::kInvalidRequest,
                       "only the settings of topics and groups can change; a server reads its own, such as "
                       "kafka-topic-defaults, at its start"};
        if (!failure && is_repeated) failure = repeated_topic();
        records::TopicRequest request = request_for(exchange, resource.resource_name, alteration.validate_only);
        request.set_replace_settings(Alteration::kCall == Call::kAlterConfigs);
        for (const auto& config : resource.configs) {
            if (!failure) failure = add_change(request, config.name, config.value, operation_of(config));
        }
        if (!failure) {
            const auto changed = co_await call_as_user(exchange, proto::kChangeTopicMethod, request, deadline);
            if (!changed) failure = failure_of(changed.error(), Code::kInvalidConfig);
        }
        outcomes.push_back({exchange.note(failure), failure ? failure.message : NullableString{},
                            resource.resource_type, resource.resource_name});
    }
    co_await exchange.shared().topics.refresh();
    co_return outcomes;
}

}  // namespace

Task<FoundTopic> create_on_first_use(Exchange& exchange, std::string name, Deadline deadline) {
    // Clients ask for the creation by default, so the audit log must not count it as a refusal.
    if (!exchange.caller().may_create(name)) co_return FoundTopic{.failure = {Code::kUnknownTopicOrPartition}};
    // A monitor would take an empty topic of such a name for a cluster without groups or transactions.
    for (const char* internal :
         {"__consumer_offsets", "__transaction_state", "__share_group_state", "__cluster_metadata"}) {
        if (name == internal) co_return FoundTopic{.failure = {Code::kUnknownTopicOrPartition}};
    }
    records::TopicRequest request = request_for(exchange, name);
    request.set_partitions(exchange.shared().options.partitions);
    FoundTopic made = co_await create_topic(exchange, std::move(request), deadline);
    // Another client has been faster, or an earlier topic of this name is being deleted.
    if (made.failure.code == Code::kTopicAlreadyExists) made.failure.code = Code::kLeaderNotAvailable;
    // A consumer that may only read waits for the topic, as it does if nothing creates topics.
    if (made.failure.code == Code::kTopicAuthorizationFailed) made.failure.code = Code::kUnknownTopicOrPartition;
    if (made.topic) co_await exchange.shared().topics.refresh();
    co_return made;
}

Task<Failure> set_replication_factor(Exchange& exchange, const Topic& topic, std::int32_t factor, Deadline deadline) {
    records::TopicRequest request = request_for(exchange, topic.name);
    request.set_id(topic.id);
    request.set_replicas(factor);
    const auto changed = co_await call_as_user(exchange, proto::kChangeTopicMethod, request, deadline);
    co_return changed ? Failure{} : failure_of(changed.error(), Code::kInvalidReplicaAssignment);
}

Task<CreateTopicsResponse> serve(Exchange& exchange, CreateTopicsRequest request) {
    const Deadline deadline = exchange.deadline_of(request.timeout_ms);
    auto counts = count_names(request.topics, &CreateTopicsRequest::Topic::name);
    const Replicas replicas{(co_await exchange.shared().control.cluster()).for_kafka_clients()};
    CreateTopicsResponse response;
    for (const auto& topic : request.topics) {
        const std::size_t count = std::exchange(counts[topic.name], 0);
        if (count == 0) continue;
        records::TopicRequest creation = request_for(exchange, topic.name, request.validate_only);
        FoundTopic made{.failure = count > 1 ? repeated_topic()
                                             : translate(topic, exchange.shared().options, replicas, creation)};
        if (!made.failure) made = co_await create_topic(exchange, creation, deadline);
        response.topics.push_back({topic.name, exchange.note(made.failure)});
        auto& answer = response.topics.back();
        if (made.failure) {
            answer.error_message = std::move(made.failure.message);
            continue;
        }
        answer.num_partitions = creation.partitions();
        answer.replication_factor = static_cast<std::int16_t>(replicas.factor(made.topic->replicas));
        if (!request.validate_only) answer.topic_id = id_of(*made.topic);
        answer.configs.emplace();
        for (const TopicSetting& setting : topic_settings()) {
            const TopicSettings& given = made.topic->settings;
            answer.configs->push_back({std::string{setting.name}, std::string{value_of(given, setting.name)}, false,
                                       source_of(*made.topic, setting.name)});
        }
    }
    co_await exchange.shared().topics.refresh();
    co_return response;
}

Task<CreatePartitionsResponse> serve(Exchange& exchange, CreatePartitionsRequest request) {
    const Deadline deadline = exchange.deadline_of(request.timeout_ms);
    co_await exchange.shared().topics.refresh();
    auto counts = count_names(request.topics, &CreatePartitionsRequest::Topic::name);
    CreatePartitionsResponse response;
    for (const auto& topic : request.topics) {
        const std::size_t count = std::exchange(counts[topic.name], 0);
        if (count == 0) continue;
        Failure failure = repeated_topic();
        if (count == 1) failure = co_await add_partitions(exchange, topic, request.validate_only, deadline);
        response.results.push_back({topic.name, exchange.note(failure), failure ? failure.message : NullableString{}});
    }
    co_await exchange.shared().topics.refresh();
    co_return response;
}

Task<DeleteTopicsResponse> serve(Exchange& exchange, DeleteTopicsRequest request) {
    const Deadline deadline = exchange.deadline_of(request.timeout_ms);
    DeleteTopicsResponse response;
    std::map<std::pair<NullableString, TopicId>, std::size_t> counts;
    for (std::string& name : request.topic_names) ++counts[{std::move(name), {}}];
    for (auto& topic : request.topics) ++counts[{std::move(topic.name), topic.topic_id}];
    Result<std::map<TopicId, TopicHandle>> by_id = std::map<TopicId, TopicHandle>{};
    if (std::ranges::any_of(counts, [](const auto& one) { return !one.first.first; }))
        by_id = co_await topics_by_id(exchange);
    for (const auto& [asked, count] : counts) {
        auto [name, id] = asked;
        Failure failure{Code::kUnknownTopicId};
        if (count > 1) {
            failure = repeated_topic();
        } else if (name.has_value() == (id != TopicId{})) {
            failure = {Code::kInvalidRequest, "give either the name or the id of a topic"};
        } else if (name) {
            failure = co_await delete_topic(exchange, *name, 0, deadline);
        } else if (!by_id) {
            failure = {Code::kRequestTimedOut, by_id.error().detail()};
        } else if (const auto found = by_id->find(id); found != by_id->end()) {
            name = found->second->name;
            failure = co_await delete_topic(exchange, *name, found->second->id, deadline);
        }
        response.responses.push_back({std::move(name), exchange.note(failure),
                                      failure.message.empty() ? NullableString{} : failure.message, id});
    }
    co_await exchange.shared().topics.refresh();
    co_return response;
}

Task<AlterConfigsResponse> serve(Exchange& exchange, AlterConfigsRequest request) {
    co_return AlterConfigsResponse{.responses = co_await alter_configs(exchange, std::move(request))};
}

Task<IncrementalAlterConfigsResponse> serve(Exchange& exchange, IncrementalAlterConfigsRequest request) {
    co_return IncrementalAlterConfigsResponse{.responses = co_await alter_configs(exchange, std::move(request))};
}

}  // namespace millrace::kafka::port
