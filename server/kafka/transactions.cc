// SPDX-License-Identifier: Apache-2.0
//
// The calls that a transaction's coordinator serves, and DescribeProducers.
#include <algorithm>
#include <set>
#include <utility>

#include "common/runtime/at_once.h"
#include "common/telemetry/audit.h"
#include "segmentstore/state/partitions.h"
#include "server/kafka/group_requests.h"
#include "server/kafka/handlers.h"
#include "server/kafka/targets.h"

namespace millrace::kafka::port {
namespace {

constexpr Version kFirstInitWithFenced = 4;
constexpr Version kFirstWithFenced = 2;
constexpr std::chrono::seconds kIdRateLimit{10};

// Whether the rules allow writing to some stream of the scope. The topics themselves are checked when they are added.
bool may_write_in(const auth::Identity& identity, const std::string& scope) {
    if (!identity.user) return identity.node;
    const std::string streams = auth::stream_resource(scope, "");
    // No name has a tilde, so only a wildcard matches it, and a rule about one stream cannot hide the others.
    const auto may_write = [&](std::string name) {
        std::ranges::replace(name, '*', '~');
        return identity.permission_on(streams + name) == Permission::kReadUpdate;
    };
    return std::ranges::any_of(identity.user->rules, [&](const auth::Rule& rule) {
        const std::string& pattern = rule.pattern;
        if (rule.permission != Permission::kReadUpdate ||
            !(pattern.starts_with(streams) || streams.starts_with(pattern.substr(0, pattern.find_first_of(".*")))))
            return false;
        // If the pattern fits any stream, it fits the one that its last part spells. An earlier rule may still win.
        const std::string last = pattern.substr(pattern.find_last_of("/:") + 1);
        const std::size_t star = last.find('*');
        return may_write(last) || (star != std::string::npos && may_write(last.substr(star)));
    });
}

Failure refuse_id(const Exchange& exchange, const std::string& id, std::string why) {
    const Caller& caller = exchange.caller();
    audit::refused({.user = std::string{caller.name()},
                    .peer = caller.credentials.peer,
                    .action = std::string{to_string(exchange.header().call)},
                    .object = caller.scope + "/" + escaped_group_id(id)},
                   why);
    return {Code::kTransactionalIdAuthorizationFailed, std::move(why)};
}

Failure refuse_foreign_id(const Exchange& exchange, const std::string& id) {
    return refuse_id(
        exchange, id,
        "the transactional id " + printable_id(id) +
            " belongs to another user; 'millrace user grant --transactional-id' lets this user take it over");
}

groups::Attempt attempt_of(const Exchange& exchange, const std::string& id) {
    const Caller& caller = exchange.caller();
    return {caller.identity ? std::optional{std::string{caller.name()}} : std::nullopt,
            groups::connection_number(exchange.connected_at()),
            caller.may(Permission::kReadUpdate, id_resource(caller.scope, id))};
}

// Adds the cause and the remedy for the server's log, and chooses a code that the request's version knows.
Failure explain_for_id(Exchange& exchange, const std::string& id, Code code) {
    const auto with = [&](Code sent, const char* cause) {
        return Failure{sent, "transactional id " + printable_id(id) + ": " + cause};
    };
    const Version first = exchange.header().call == Call::kInitProducerId ? kFirstInitWithFenced : kFirstWithFenced;
    switch (code) {
        case Code::kProducerFenced:
            return with(exchange.version() < first ? Code::kInvalidProducerEpoch : code,
                        "a newer producer has taken it over, or its transaction has timed out or was aborted");
        case Code::kTransactionalIdAuthorizationFailed:
            return refuse_foreign_id(exchange, id);
        case Code::kInvalidTransactionTimeout:
            return with(code, "transaction.timeout.ms must lie between 1 ms and a day");
        case Code::kThrottlingQuotaExceeded:
            return with(Code::kCoordinatorNotAvailable,
                        "its transaction, its scope or its node has no memory left; raise kafka-memory-bytes");
        case Code::kPolicyViolation:
            return with(code, "a sealed topic or a mirror topic takes no transaction");
        default:
            return {code};
    }
}

// Runs a step on the loop of the id's coordinator. `bytes` counts against the scope's rates.
Task<Failure> ask_id(Exchange& exchange, std::string id, RequestKind kind, std::size_t bytes, IdStep step) {
    if (bytes > 0) {
        if (!co_await exchange.pay(RequestKind::kOther, {.written = bytes}, bytes,
                                   Deadline::after(exchange.clock(), kIdRateLimit)))
            co_return Failure{Code::kCoordinatorLoadInProgress};
    }
    const Caller& caller = exchange.caller();
    const groups::GroupKey key{caller.scope, std::move(id), true};
    const ContainerId place = groups::container_of_group(key, exchange.loop().shard.containers().size());
    std::optional<std::string> creator;
    if (exchange.header().call == Call::kInitProducerId) creator = caller.name();
    Failure failure;
    co_await exchange.run_on(exchange.loop().home_of(place), [&](Subrequest& subrequest) -> Task<void> {
        failure = co_await run_on_id(subrequest, key, kind, step, creator);
    });
    if (failure.code == Code::kNetworkException) {
        refuse_old_connection(exchange);
        co_return Failure{};
    }
    co_return failure.message.empty() ? explain_for_id(exchange, key.id, failure.code) : failure;
}

Task<Failure> add_parts(Exchange& exchange, std::string id, groups::Producer producer,
                        const std::vector<groups::Part>& parts, groups::Attempt& attempt) {
    std::size_t bytes = 0;
    for (const groups::Part& part : parts) bytes += part.topic.size() + part.name.size();
    return ask_id(exchange, std::move(id), RequestKind::kAdds, bytes,
                  [producer, &parts, &attempt](groups::TransactionalId& one, const groups::Context& context) {
                      return one.add(producer, parts, attempt, context);
                  });
}

DescribeTransactionsResponse::State described_id(const Caller& caller, const groups::TransactionalId& id) {
    const groups::IdHead& head = id.head();
    DescribeTransactionsResponse::State state{.transaction_state = std::string{id.state()},
                                              .transaction_timeout_ms = static_cast<std::int32_t>(head.timeout.count()),
                                              .transaction_start_time_ms = id.state() == "Empty" ? -1 : head.began_ms,
                                              .producer_id = head.producer.id,
                                              .producer_epoch = head.producer.epoch};
    for (const groups::Part& part : id.parts()) {
        if (part.is_group() || !may_read_topic(caller, caller.scope, part.topic)) continue;
        if (state.topics.empty() || state.topics.back().topic != part.topic) state.topics.push_back({part.topic});
        state.topics.back().partitions.push_back(part.index);
    }
    return state;
}

std::vector<DescribeProducersResponse::Producer> producers_of(const container::Partitions& partitions,
                                                              const container::Partition& partition) {
    std::vector<DescribeProducersResponse::Producer> all;
    for (const auto& [id, producer] : partition.producers) {
        const auto open = partition.transactions.find(id);
        all.push_back({id, producer.epoch, producer.last_sequence(), partitions.last_ms(producer), -1,
                       open == partition.transactions.end() ? -1 : open->second.first.number()});
    }
    return all;
}

}  // namespace

Failure check_transactional_id(const Exchange& exchange, const std::string& id) {
    if (id.empty() || id.size() > groups::kTransactionalIdBytesMax)
        return {Code::kInvalidRequest, "a transactional id has 1 to 1,024 bytes"};
    const Caller& caller = exchange.caller();
    const std::string resource = id_resource(caller.scope, id);
    if (caller.may(Permission::kReadUpdate, resource)) return {};
    const bool may_see = may_see_id(caller, caller.scope, id, "");
    if (only_rules_count(caller, caller.scope, id)) {
        const Call call = exchange.header().call;
        if (may_see && (call == Call::kDescribeTransactions || call == Call::kFindCoordinator)) return {};
    } else if (may_see || may_write_in(*caller.identity, caller.scope)) {
        return {};
    }
    return refuse_id(exchange, id, caller.identity->why_not(Permission::kReadUpdate, resource));
}

Task<InitProducerIdResponse> init_transactions(Exchange& exchange, InitProducerIdRequest request) {
    const std::string& id = *request.transactional_id;
    Failure failure = check_transactional_id(exchange, id);
    if (!failure && (request.producer_id == -1) != (request.producer_epoch == -1))
        failure = {Code::kInvalidRequest, "the request has a producer id or an epoch, but not both"};
    if (!failure) failure = co_await check_scope_of_group(exchange);
    std::optional<groups::Producer> known;
    if (request.producer_id != -1) known = {request.producer_id, request.producer_epoch};
    groups::Attempt attempt = attempt_of(exchange, id);
    bool is_reserved = false;
    if (!failure && !attempt.may_take_over)
        is_reserved =
            co_await exchange.shared().options.authenticator->is_reserved(id_resource(exchange.caller().scope, id));
    std::optional<std::int64_t> fresh_id;
    groups::Producer producer;
    const auto step = [&](groups::TransactionalId& one, const groups::Context& context) {
        // A service keeps its id until its successor starts, so the operator can write the rule beforehand.
        if (is_reserved && one.head().user != attempt.user) return Code::kTransactionalIdAuthorizationFailed;
        const Code code = one.init(known, groups::Time{request.transaction_timeout_ms}, fresh_id, attempt, context);
        producer = one.head().producer;
        return code;
    };
    // A known id needs no metadata store, so its producer can start again while that is away.
    if (!failure) failure = co_await ask_id(exchange, id, RequestKind::kFrees, id.size(), step);
    if (failure.code == Code::kUnknownProducerId) {
        const Result<std::int64_t> taken = co_await exchange.shared().control.take_producer_id();
        if (taken) {
            fresh_id = *taken;
            failure = co_await ask_id(exchange, id, RequestKind::kFrees, 0, step);
        } else {
            failure = {Code::kCoordinatorLoadInProgress, taken.error().detail()};
        }
    }
    if (failure) co_return InitProducerIdResponse{.error_code = exchange.note(failure)};
    co_return InitProducerIdResponse{.producer_id = producer.id, .producer_epoch = producer.epoch};
}

Task<AddPartitionsToTxnResponse> serve(Exchange& exchange, AddPartitionsToTxnRequest request) {
    const std::string& id = request.v3_and_below_transactional_id;
    AddPartitionsToTxnResponse response;
    std::size_t count = 0;
    for (const NamedPartitions& topic : request.v3_and_below_topics) count += topic.partitions.size();
    if (!co_await exchange.reserve(count * 2 * (sizeof(groups::Part) + kMaxTopicNameBytes))) co_return response;
    Failure failure = check_transactional_id(exchange, id);
    std::vector<groups::Part> parts;
    bool has_bad_partition = false;
    for (const NamedPartitions& topic : request.v3_and_below_topics) {
        FoundTopic found{};
        if (!failure) found = co_await exchange.find_topic(topic.name, Permission::kAppend);
        auto& results =
            response.results_by_topic_v3_and_below.emplace_back(AddPartitionsToTxnResponse::Topic{topic.name})
                .results_by_partition;
        for (const std::int32_t index : topic.partitions) {
            results.push_back({index});
            if (failure) continue;
            Target target{found, index};
            if (target.failure.code == Code::kNotLeaderOrFollower)
                target.failure.code = Code::kCoordinatorLoadInProgress;
            results.back().partition_error_code = exchange.note(target.failure);
            has_bad_partition = has_bad_partition || target.failure;
            if (!target.failure) parts.push_back({target.topic->name, index, target.partition().name});
        }
    }
    groups::Attempt attempt = attempt_of(exchange, id);
    if (!failure && !has_bad_partition) {
        failure = co_await add_parts(
            exchange, id, {request.v3_and_below_producer_id, request.v3_and_below_producer_epoch}, parts, attempt);
    }
    // The topic may have been made again.
    if (failure.code == Code::kUnknownTopicOrPartition) co_await exchange.shared().topics.refresh();
    const Code code = exchange.note(failure);
    std::size_t place = 0;
    for (auto& topic : response.results_by_topic_v3_and_below) {
        for (auto& one : topic.results_by_partition) {
            const bool is_bystander = has_bad_partition || (attempt.refused && attempt.refused != place);
            if (one.partition_error_code == Code::kNone)
                one.partition_error_code = is_bystander ? Code::kOperationNotAttempted : code;
            ++place;
        }
    }
    co_return response;
}

Task<AddOffsetsToTxnResponse> serve(Exchange& exchange, AddOffsetsToTxnRequest request) {
    Failure failure = check_transactional_id(exchange, request.transactional_id);
    if (!failure) failure = check_group(exchange, request.group_id);
    const std::vector<groups::Part> parts{{.name = request.group_id}};
    groups::Attempt attempt = attempt_of(exchange, request.transactional_id);
    if (!failure) {
        failure = co_await add_parts(exchange, request.transactional_id, {request.producer_id, request.producer_epoch},
                                     parts, attempt);
    }
    co_return AddOffsetsToTxnResponse{.error_code = exchange.note(failure)};
}

Task<EndTxnResponse> serve(Exchange& exchange, EndTxnRequest request) {
    groups::Attempt attempt = attempt_of(exchange, request.transactional_id);
    const auto step = [&](groups::TransactionalId& id, const groups::Context& context) {
        return id.end({request.producer_id, request.producer_epoch}, request.committed, attempt, context);
    };
    Failure failure = check_transactional_id(exchange, request.transactional_id);
    if (!failure) failure = co_await ask_id(exchange, request.transactional_id, RequestKind::kFrees, 0, step);
    co_return EndTxnResponse{.error_code = exchange.note(failure)};
}

Task<DescribeTransactionsResponse> serve(Exchange& exchange, DescribeTransactionsRequest request) {
    const Caller& caller = exchange.caller();
    std::vector<std::string>& ids = request.transactional_ids;
    std::ranges::sort(ids);
    ids.erase(std::ranges::unique(ids).begin(), ids.end());
    DescribeTransactionsResponse response;
    if (!co_await exchange.reserve(ids.size() * 2 * sizeof(DescribeTransactionsResponse::State))) co_return response;
    response.transaction_states.resize(ids.size());
    const auto describe = [&](std::size_t index) -> Task<Result<void>> {
        auto& answer = response.transaction_states[index];
        const auto look = [&](groups::TransactionalId& id, const groups::Context&) {
            if (!id.exists()) return Code::kTransactionalIdNotFound;
            if (!may_see_id(caller, caller.scope, ids[index], id.head().user))
                return Code::kTransactionalIdAuthorizationFailed;
            answer = described_id(caller, id);
            return Code::kNone;
        };
        Failure failure = check_transactional_id(exchange, ids[index]);
        if (!failure) failure = co_await ask_id(exchange, ids[index], RequestKind::kOther, 0, look);
        if (failure) answer = {.error_code = exchange.note(failure)};
        answer.transactional_id = ids[index];
        co_return ok();
    };
    (void)co_await for_each_at_once(exchange.loop().sliced, ids.size(), describe);
    co_return response;
}

// Clients ask every node, so each lists the ids that it coordinates.
Task<ListTransactionsResponse> serve(Exchange& exchange, ListTransactionsRequest request) {
    const Caller& caller = exchange.caller();
    const std::set<std::string, std::less<>> states{request.state_filters.begin(), request.state_filters.end()};
    const std::set<std::int64_t> producers{request.producer_id_filters.begin(), request.producer_id_filters.end()};
    ListTransactionsResponse response;
    // An id's line in the reply is a fraction of its weight.
    if (!co_await exchange.reserve_for_list(exchange.shared().group_budget.used() / 4)) co_return response;
    for (const std::string& state : states) {
        if (std::ranges::count(groups::kTransactionStates, state) == 0) response.unknown_state_filters.push_back(state);
    }
    const std::int64_t now_ms = exchange.clock().wall_now().time_since_epoch().count();
    const auto list = [&](const groups::GroupKey& key, const groups::TransactionalId& id) {
        const groups::IdHead& head = id.head();
        if (request.duration_filter >= 0 && now_ms - head.began_ms <= request.duration_filter) return;
        if ((states.empty() || states.contains(id.state())) &&
            (producers.empty() || producers.contains(head.producer.id)) &&
            may_see_id(caller, key.scope, key.id, head.user))
            response.transaction_states.push_back({key.id, head.producer.id, std::string{id.state()}});
    };
    for (Loop* const loop : exchange.shared().loops) {
        Failure failure;
        co_await exchange.run_on(*loop, [&](Subrequest& subrequest) -> Task<void> {
            failure = co_await ask_loop_coordinators(
                subrequest, [&](groups::Coordinator& one) { return one.visit_ids(caller.scope, list); });
        });
        if (failure) co_return ListTransactionsResponse{.error_code = exchange.note(failure)};
    }
    co_return response;
}

Task<DescribeProducersResponse> serve(Exchange& exchange, DescribeProducersRequest request) {
    DescribeProducersResponse response;
    std::size_t count = 0;
    for (const auto& topic : request.topics) count += topic.partition_indexes.size();
    if (!co_await exchange.reserve(count * 2 * (sizeof(Target) + sizeof(DescribeProducersResponse::Partition))))
        co_return response;
    std::vector<Target> targets;
    std::set<std::pair<std::string_view, std::int32_t>> seen;  // a partition may have thousands of producers
    for (const auto& topic : request.topics) {
        const FoundTopic found = co_await exchange.find_topic(topic.name, Permission::kRead);
        response.topics.push_back({topic.name});
        for (const std::int32_t index : topic.partition_indexes) {
            if (!seen.emplace(topic.name, index).second) continue;
            targets.emplace_back(found, index);
            response.topics.back().partitions.push_back({index});
        }
    }
    std::vector<std::vector<DescribeProducersResponse::Producer>> found(targets.size());
    const auto ask = [&](std::size_t place, ContainerHandle container) -> Task<topics::Answer> {
        topics::Answer answer;
        answer.status = topics::Status::kOk;
        answer.depends_on = container->fact({});
        if (const auto partition = container->partitions().find(targets[place].partition().name))
            found[place] = producers_of(container->partitions(), *partition);
        else
            answer.status = topics::Status::kNoSuchPartition;
        co_return answer;
    };
    co_await ask_partitions(exchange, targets, exchange.deadline_of(0), ask);
    std::size_t place = 0;
    for (auto& topic : response.topics) {
        for (auto& one : topic.partitions) {
            Failure& failure = targets[place].failure;
            one.error_code = exchange.note(failure);
            if (!failure)
                one.active_producers = std::move(found[place]);
            else if (!failure.message.empty())
                one.error_message = std::move(failure.message);
            ++place;
        }
    }
    co_return response;
}

}  // namespace millrace::kafka::port
