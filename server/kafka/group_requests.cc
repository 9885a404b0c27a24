// SPDX-License-Identifier: Apache-2.0
#include "server/kafka/group_requests.h"

#include <algorithm>
#include <utility>

#include "common/runtime/crossing.h"
#include "common/telemetry/audit.h"
#include "server/groups/topic_lookup.h"

namespace millrace::kafka::port {
namespace {

// A step asks for topics and for the log once each, unless other requests change its group meanwhile.
constexpr int kStepAttemptsMax = 4;
// A member's topics follow a change of its permissions within this time.
constexpr std::chrono::seconds kPermissionsLife{10};

// Says why the caller may not use the group in this way, or nothing.
std::string refusal_of(const Caller& caller, const GroupUse& use, const groups::GroupKey& key,
                       const groups::Group& group) {
    if (use.checks_topics && !may_share(caller, key, group)) return why_not_shared(caller, key);
    if (!group.exists()) return {};
    std::vector<std::string> topics;
    if (use.access == auth::GroupAccess::kChange) {
        for (const auto& [id, topic] : group.offsets()) topics.push_back(topic.name);
        for (const auto& [id, topic] : group.starts()) topics.push_back(topic.name);
    }
    return why_not_owner(caller, use.access, key, group.owner(), topics);
}

}  // namespace

Failure check_group(const Exchange& exchange, const std::string& id) {
    if (id.size() > groups::kGroupIdBytesMax) return {Code::kInvalidGroupId, "a group's id has at most 1,024 bytes"};
    if (!exchange.caller().identity) return {};
    return exchange.need(Permission::kRead, group_resource(exchange.caller().scope, id),
                         Code::kGroupAuthorizationFailed);
}

Failure refuse_group(const Exchange& exchange, const std::string& id, std::string why) {
    const Caller& caller = exchange.caller();
    const std::string call{to_string(exchange.header().call)};
    audit::refused(
        {std::string{caller.name()}, caller.credentials.peer, call, caller.scope + "/" + escaped_group_id(id)}, why);
    return {Code::kGroupAuthorizationFailed, call + " is refused: " + std::move(why)};
}

Task<Failure> run_on_group(Exchange& exchange, std::string id, GroupUse use, GroupStep step,
                           std::optional<groups::Reply>* reply) {
    if (Failure refused = check_group(exchange, id)) co_return refused;
    if (adds_to_log(use.kind)) {
        if (!co_await exchange.pay(RequestKind::kOther, {.written = use.bytes}, use.bytes,
                                   Deadline::after(exchange.clock(), kGroupWaitLimit)))
            co_return Failure{Code::kCoordinatorLoadInProgress};
    }
    const Caller& caller = exchange.caller();
    const groups::GroupKey key{caller.scope, std::move(id)};
    const ContainerId place = groups::container_of_group(key, exchange.loop().shard.containers().size());
    Failure failure;
    const std::string user = owner_name(caller);
    std::string refusal;
    co_await exchange.run_on(exchange.loop().home_of(place), [&](Subrequest& subrequest) -> Task<void> {
        std::shared_ptr<groups::Coordinator> coordinator;
        ContainerHandle container;
        groups::Ticket ticket = 0;
        std::optional<container::Dependency> answered;
        failure = co_await ask_coordinator(subrequest, place, use.kind, use.bytes, [&](groups::Coordinator& one) {
            if (reply != nullptr) {
                coordinator = one.shared_from_this();
                container = subrequest.find(place);
                ticket = one.expect([&](std::optional<groups::Reply> given, container::Dependency on) {
                    *reply = std::move(given);
                    answered = on;
                    subrequest.wake();
                });
            }
            return one.run(key, use.sees_offsets, [&](groups::Group& group, const groups::Context& context) {
                refusal = refusal_of(caller, use, key, group);
                if (!refusal.empty()) return;
                if (!group.exists()) group.claim(user);
                const bool was_unused = group.is_unused();
                step(group, context, ticket);
                // A group that had only an operator's settings belongs to its first consumer.
                if (was_unused && !group.is_unused() && !user.empty() && adds_to_log(use.kind)) group.claim(user);
            });
        });
        if (!coordinator) co_return;
        // The group counts what it has kept of the request, and the members that it waits for need the memory.
        exchange.release_memory();
        while (!failure && refusal.empty() && !answered && !subrequest.is_cancelled())
            co_await subrequest.wait_until(subrequest.clock().now() + std::chrono::hours{1});
        coordinator->forget(ticket);
        if (failure || !refusal.empty()) co_return;
        if (*reply)
            failure = co_await settle_group(subrequest, container, *answered);
        else
            failure = Failure{Code::kNotCoordinator};
    });
    if (failure || refusal.empty()) co_return failure;
    co_return refuse_group(exchange, key.id, std::move(refusal));
}

Task<Failure> refuse_while_locked(Exchange& exchange, std::string id, std::optional<std::vector<std::string>> topics) {
    std::set<std::string> names;
    const auto look = [&](groups::Group& group, const groups::Context&, groups::Ticket) {
        // The change itself refuses a group with members, whose work must not pause for that.
        if (group.size() > 0) return;
        for (const auto& [topic_id, topic] : group.starts()) {
            if (!topics || std::ranges::count(*topics, topic.name) > 0) names.insert(topic.name);
        }
    };
    if (Failure failure = co_await run_on_group(exchange, id, {.access = auth::GroupAccess::kChange}, look))
        co_return failure;
    if (names.empty()) co_return Failure{};
    const auto suspend = [&] { return exchange.port().admin.suspend_queues(exchange.caller().scope, id, names); };
    const Result<void> done = co_await on(exchange.shared().main.executor, suspend);
    if (done) co_return Failure{};
    co_return Failure{
        done.error().is(ErrorCode::kUnavailable) ? Code::kCoordinatorLoadInProgress : Code::kNonEmptyGroup,
        done.error().detail() + " with 'millrace group'"};
}

Task<Failure> delete_in_group(Exchange& exchange, std::string id, std::function<Code(groups::Group&)> remove) {
    if (Failure refused = check_group(exchange, id)) co_return refused;
    Failure failure;
    if (audit::is_on()) {
        // READ allows this call, and one request names thousands of groups. If attempts that delete nothing had lines,
        // a reader could fill the audit log, which stops the changes of all scopes.
        Code code = Code::kNone;
        bool deletes = false;
        const auto try_on_copy = [&](groups::Group& group, const groups::Context&, groups::Ticket) {
            groups::Group trial = group;
            code = remove(trial);
            deletes = trial.weight() != group.weight();
        };
        failure = co_await run_on_group(exchange, id, {.access = auth::GroupAccess::kChange}, try_on_copy);
        if (failure) co_return failure;
        if (!deletes) co_return Failure{code};
    }
    const auto work = [&]() -> Task<Result<void>> {
        Code code = Code::kNone;
        failure = co_await run_on_group(
            exchange, id, {.kind = RequestKind::kFrees, .access = auth::GroupAccess::kChange},
            [&](groups::Group& group, const groups::Context&, groups::Ticket) { code = remove(group); });
        if (failure) co_return Error{ErrorCode::kUnavailable, to_string(failure.code), Fate::kUnknown};
        failure = {code};
        if (failure) co_return Error{ErrorCode::kFailedPrecondition, to_string(code)};
        co_return ok();
    };
    const Caller& caller = exchange.caller();
    const std::string user{caller.name()};
    const std::string action{to_string(exchange.header().call)};
    const std::string object = caller.scope + "/" + escaped_group_id(id);
    const Result<void> done = co_await audit::change(
        {.user = user, .peer = caller.credentials.peer, .action = action, .object = object}, work());
    if (!done && !failure) failure = {Code::kCoordinatorNotAvailable, done.error().detail()};
    co_return failure;
}

void refuse_old_connection(Exchange& exchange) {
    exchange.note({Code::kNetworkException});
    exchange.omit_reply();
    exchange.close_afterwards();
}

Failure failure_in_group(const Error& error) {
    switch (error.code()) {
        case ErrorCode::kPermissionDenied:
            return {Code::kGroupAuthorizationFailed, error.detail()};
        case ErrorCode::kBadRequest:
            return {Code::kInvalidRequest, error.detail()};
        case ErrorCode::kInvalidArgument:
        case ErrorCode::kFailedPrecondition:
            return {Code::kInvalidConfig, error.detail()};
        default:
            return {Code::kCoordinatorLoadInProgress, error.detail()};
    }
}

groups::Origin origin_of(const Exchange& exchange) {
    const std::string& peer = exchange.caller().credentials.peer;
    return {0, exchange.version(), exchange.header().client_id.value_or(""), "/" + peer.substr(0, peer.rfind(':')),
            groups::connection_number(exchange.connected_at())};
}

Task<Failure> run_as_member(Exchange& exchange, std::string id, GroupUse use, MemberStep step,
                            std::optional<groups::Reply>* reply) {
    using groups::StepInputs;
    const Caller& caller = exchange.caller();
    if (Failure refused = check_group(exchange, id)) co_return refused;
    StepInputs inputs{.stamp = exchange.shared().topics.generation(caller.scope)};
    if (caller.identity)
        inputs.stamp += static_cast<std::uint64_t>(exchange.clock().now().time_since_epoch() / kPermissionsLife);
    const auto attempt = [&](groups::Group& group, const groups::Context& context, groups::Ticket ticket) {
        step(group, inputs, context, ticket);
        // Each attempt has its own ticket, and waits for a reply to it.
        if (inputs.has_need() && ticket != 0) group.members().add_reply({ticket, {}});
    };
    for (int left = kStepAttemptsMax; left > 0; --left) {
        inputs.has_log = adds_to_log(use.kind);
        const Failure failure = co_await run_on_group(exchange, id, use, attempt, reply);
        if (failure || !inputs.has_need()) co_return failure;
        if (std::exchange(inputs.need, StepInputs::Need::kNothing) == StepInputs::Need::kLog) {
            use.kind = RequestKind::kAdds;
            continue;
        }
        const Result<void> done = co_await look_up_topics(exchange.shared(), exchange.port().admin, caller, inputs);
        inputs.lookup = done ? StepInputs::Lookup::kDone : StepInputs::Lookup::kFailed;
        if (done || inputs.is_repeated) continue;
        co_return Failure{done.error().is(ErrorCode::kInvalidArgument) ? Code::kInvalidRegularExpression
                                                                       : Code::kCoordinatorLoadInProgress,
                          done.error().detail()};
    }
    co_return Failure{Code::kCoordinatorLoadInProgress};
}

Task<Result<records::KafkaGroup>> administer(Exchange& exchange, records::KafkaGroupsRequest::Action action,
                                             std::string id, groups::GroupSettings settings, bool only_checks) {
    Shared& shared = exchange.shared();
    if (id.empty() || id.size() > groups::kGroupIdBytesMax)
        co_return Error{ErrorCode::kBadRequest, "a group's id has between 1 and 1,024 bytes"};
    records::KafkaGroupsRequest request;
    request.set_action(action);
    request.set_scope(exchange.caller().scope);
    request.set_group(std::move(id));
    request.mutable_settings()->insert(settings.begin(), settings.end());
    request.set_only_checks(only_checks);
    const auto call = [&] { return exchange.port().admin.serve_group(exchange.caller(), request); };
    MR_CO_TRY(const records::KafkaGroups reply, co_await on(shared.main.executor, call));
    co_return reply.groups().empty() ? records::KafkaGroup{} : reply.groups(0);
}

}  // namespace millrace::kafka::port
