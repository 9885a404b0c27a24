// SPDX-License-Identifier: Apache-2.0
#include "server/groups/coordinators.h"

#include <algorithm>
#include <utility>

#include "common/auth/roles.h"
#include "common/base/utf8.h"
#include "proto/controller/controller.pb.h"
#include "proto/controller/methods.h"

namespace millrace::kafka::group_service {
namespace {

// Most loads take milliseconds, and a client that is told to retry pauses for longer.
constexpr std::chrono::seconds kGroupLoadLimit{2};
// For the parts of a transaction. Clients then repeat the request.
constexpr std::chrono::seconds kTransactionWaitLimit{5};

}  // namespace

std::shared_ptr<groups::Coordinator> coordinator_of(Loop& loop, const ContainerHandle& container) {
    std::shared_ptr<groups::Coordinator>& slot = loop.coordinators[container->id()];
    if (!slot) {
        loop.shared.has_coordinators = true;
        const Options& options = loop.shared.options;
        slot = groups::Coordinator::start(
            loop.runtime, container, loop.shard.credits(), loop.shared.group_budget,
            {options.group_delay, options.offset_retention, options.session_min, options.session_max,
             options.keeps_offsets, options.group_members_max, options.group_defaults},
            loop.marker_channel);
    }
    return slot;
}

std::string escaped_group_id(std::string_view id) { return auth::escaped_id(id); }

std::string printable_id(std::string_view id) {
    for (std::size_t at = 0; at < id.size();) {
        const CodePoint point = code_point_at(id, at);
        if (!point.is_valid() || point.value < ' ' || (point.value >= 0x7F && point.value < 0xA0))
            return escaped_group_id(id);
        at += point.bytes;
    }
    return std::string{id};
}

std::string group_resource(std::string_view scope, std::string_view id) {
    return auth::reader_group_resource(scope, escaped_group_id(id));
}

bool may_read_topic(const Caller& caller, const std::string& scope, const std::string& topic) {
    return !caller.identity || caller.may(Permission::kRead, auth::stream_resource(scope, topic));
}

bool may_share(const Caller& caller, const groups::GroupKey& key, const groups::Group& group) {
    const auto may_read = [&](const auto& one) { return may_read_topic(caller, key.scope, one.second.name); };
    return !caller.identity || caller.may(Permission::kReadUpdate, group_resource(key.scope, key.id)) ||
           (std::ranges::all_of(group.offsets(), may_read) && std::ranges::all_of(group.starts(), may_read));
}

std::string owner_name(const Caller& caller) {
    return caller.identity && caller.identity->user ? caller.identity->user->name : "";
}

std::string why_not_owner(const Caller& caller, auth::GroupAccess access, const groups::GroupKey& key,
                          const std::string& owner, const std::vector<std::string>& topics) {
    if (!caller.identity || caller.name() == owner) return "";
    const auto may_delete = [&](const std::string& topic) {
        return caller.may(Permission::kReadUpdate, auth::stream_resource(key.scope, topic));
    };
    return caller.identity->why_not_owner(access, group_resource(key.scope, key.id), owner,
                                          !topics.empty() && std::ranges::all_of(topics, may_delete));
}

std::string id_resource(const std::string& scope, const std::string& id) {
    return auth::transactional_id_resource(scope, escaped_group_id(id));
}

// Otherwise an id belongs to the first writer that uses it, because older users files have no rules for ids.
bool only_rules_count(const Caller& caller, const std::string& scope, const std::string& id) {
    return caller.identity && caller.identity->user &&
           auth::has_rules_for_id(caller.identity->user->rules, scope, escaped_group_id(id));
}

bool may_see_id(const Caller& caller, const std::string& scope, const std::string& id, const std::string& owner) {
    if (only_rules_count(caller, scope, id)) return caller.may(Permission::kRead, id_resource(scope, id));
    return caller.name() == owner || caller.may(Permission::kReadUpdate, id_resource(scope, id)) ||
           caller.may(Permission::kReadUpdate, auth::scope_resource(scope));
}

// The message must not name the topics.
std::string why_not_shared(const Caller& caller, const groups::GroupKey& key) {
    return "user '" + std::string{caller.name()} + "' needs READ on every topic of the group, or `" +
           auth::grant_command(caller.name(), Permission::kReadUpdate, group_resource(key.scope, key.id)) + "`";
}

Task<Failure> settle_group(Subrequest& subrequest, ContainerHandle container, container::Dependency on) {
    Failure failure = co_await subrequest.settle(container, on, Deadline::after(subrequest.clock(), kGroupWaitLimit));
    if (container->stopped() && failure) co_return Failure{Code::kNotCoordinator};
    if (failure) failure.code = Code::kCoordinatorNotAvailable;
    co_return failure;
}

Task<Failure> ask_coordinator(Subrequest& subrequest, ContainerId place, RequestKind kind, std::size_t bytes, Ask ask) {
    Loop& loop = subrequest.loop();
    const Deadline deadline = Deadline::after(subrequest.clock(), kGroupWaitLimit);
    const ContainerHandle container = co_await subrequest.enter(place, deadline);
    if (!container || container->stopped()) co_return Failure{Code::kNotCoordinator};
    const std::shared_ptr<groups::Coordinator> coordinator = coordinator_of(loop, container);
    co_await coordinator->wait_until_loaded(subrequest.clock().now() + kGroupLoadLimit);
    if (coordinator->is_stopped()) co_return Failure{Code::kNotCoordinator};
    if (const auto& trouble = coordinator->trouble()) {
        co_return Failure{Code::kCoordinatorNotAvailable,
                          "the groups of container " + to_string(place) + " do not load: " + trouble->detail()};
    }
    if (!coordinator->is_loaded()) co_return Failure{Code::kCoordinatorLoadInProgress};

    Failure failure{Code::kCoordinatorNotAvailable};
    container::Dependency depends_on;
    subrequest.when_ready(kind, place, bytes, [&](const ContainerHandle& ready) {
        if (ready != container || coordinator->is_stopped()) {
            failure = {Code::kNotCoordinator};
        } else if (adds_to_log(kind) && container->refusal()) {
            failure.message = "the disk is full, so groups can neither commit nor rebalance; free some space";
        } else {
            failure = {};
            depends_on = ask(*coordinator);
        }
    });
    co_await subrequest.finish_held(deadline);
    if (failure) co_return failure;
    co_return co_await settle_group(subrequest, container, depends_on);
}

Task<Failure> visit_loop_groups(Subrequest& subrequest, std::string scope, GroupVisitor visitor) {
    return ask_loop_coordinators(subrequest, [=](groups::Coordinator& one) { return one.visit(scope, visitor); });
}

Task<Failure> ask_loop_coordinators(Subrequest& subrequest, Ask ask) {
    Loop& loop = subrequest.loop();
    Failure first;
    for (std::uint32_t number = 0; number < loop.shard.containers().size(); ++number) {
        const ContainerId place{number};
        if (&loop.home_of(place) != &loop) continue;
        const ContainerHandle container = subrequest.find(place);
        if (!container && loop.shard.containers().is_opening(place) && !first)
            first = {Code::kCoordinatorLoadInProgress};
        if (!container || (!container->find(groups::kGroupSegment) && !loop.coordinators.contains(place))) continue;
        Failure failure = co_await ask_coordinator(subrequest, place, RequestKind::kOther, 0, ask);
        if (failure.code == Code::kNotCoordinator) failure.code = Code::kCoordinatorLoadInProgress;
        if (!first) first = std::move(failure);
    }
    co_return first;
}

Task<Failure> run_on_id(Subrequest& subrequest, groups::GroupKey key, RequestKind kind, IdStep step,
                        std::optional<std::string> creator) {
    const ContainerId place = groups::container_of_group(key, subrequest.loop().shard.containers().size());
    const Deadline deadline = Deadline::after(subrequest.clock(), kTransactionWaitLimit);
    for (bool proven = false;; proven = true) {
        std::shared_ptr<groups::Coordinator> coordinator;
        std::uint64_t seen = 0;
        Code code = Code::kNone;
        const Failure failure = co_await ask_coordinator(subrequest, place, kind, 0, [&](groups::Coordinator& one) {
            coordinator = one.shared_from_this();
            if (creator) one.make_room(key, *creator);
            const container::Dependency on = one.run_id(
                key, proven,
                [&](groups::TransactionalId& id, const groups::Context& context) { code = step(id, context); });
            seen = one.news_of(key);
            return on;
        });
        if (failure) co_return failure;
        if (code != Code::kConcurrentTransactions || deadline.passed(subrequest.clock())) co_return Failure{code};
        co_await coordinator->wait_for_news(key, seen, deadline.when());
        if (subrequest.is_cancelled()) co_return Failure{code};
    }
}

Task<Result<ScopeState>> state_of_scope(Shared& shared, std::string scope) {
    namespace pravega = io::pravega::controller::stream::api::grpc::v1;
    pravega::ScopeInfo request;
    request.set_scope(scope);
    const auto reply = co_await shared.control.call(proto::kCheckScopeExistsMethod, request,
                                                    Deadline::after(shared.main.clock, std::chrono::seconds{2}));
    if (!reply) co_return reply.error();
    if (!reply->exists()) co_return ScopeState::kMissing;
    co_return reply->deleting() != 0 ? ScopeState::kDeleting : ScopeState::kLive;
}

Task<bool> is_missing_scope(Shared& shared, std::string scope) {
    if (scope == shared.options.scope) co_return false;
    const Result<ScopeState> state = co_await state_of_scope(shared, std::move(scope));
    co_return state && *state != ScopeState::kLive;
}

Failure group_failure(Code code, const std::string& id, const std::string& why) {
    const auto with = [&](const char* cause) { return Failure{code, "group " + printable_id(id) + ": " + cause}; };
    if (!why.empty()) return with(why.c_str());
    switch (code) {
        case Code::kGroupMaxSizeReached:
        case Code::kInvalidCommitOffsetSize:
        case Code::kUnknownServerError:
            return with(
                "it has reached kafka-group-members-max or its limit on memory, or its scope or node has; delete "
                "unused groups, or raise kafka-memory-bytes");
        case Code::kInvalidSessionTimeout:
            return with(
                "session.timeout.ms must lie between the server's kafka-session-min-seconds and "
                "kafka-session-max-seconds, by default 6 seconds and 30 minutes");
        case Code::kInconsistentGroupProtocol:
            return with("the client has no protocol or assignor in common with the members; use another group.id");
        case Code::kUnreleasedInstanceId:
            return with("another client has this group.instance.id; stop it, or wait until its session has ended");
        case Code::kFencedInstanceId:
            return with("a newer client has taken over this group.instance.id");
        default:
            return {code};
    }
}

}  // namespace millrace::kafka::group_service
