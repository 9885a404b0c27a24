// SPDX-License-Identifier: Apache-2.0
//
// The calls about groups and their members.
#include <algorithm>
#include <atomic>
#include <set>
#include <utility>

#include "common/base/text.h"
#include "common/runtime/at_once.h"
#include "server/kafka/group_requests.h"
#include "server/kafka/handlers.h"

namespace millrace::kafka::port {
namespace {

constexpr Version kFirstLeaveWithMembers = 3;
constexpr Version kFirstDescribeWithMissingGroups = 6;
// The bits of READ, DELETE and DESCRIBE in Kafka's access rules.
constexpr std::int32_t kGroupUseOperations = 1 << 3 | 1 << 6;
constexpr std::int32_t kGroupDescribeOperation = 1 << 8;

// These calls need a member id, which only the calls that check the topics reveal.
constexpr GroupUse kAsMember{.checks_topics = false, .sees_offsets = false};

Failure check_membership_id(const std::string& id) { return {id.empty() ? Code::kInvalidGroupId : Code::kNone}; }

// Java's client does not retry a heartbeat or a sync after COORDINATOR_LOAD_IN_PROGRESS.
Failure for_member(Failure failure) {
    if (failure.code == Code::kCoordinatorLoadInProgress) failure.code = Code::kCoordinatorNotAvailable;
    return failure;
}

// Keeps the order.
std::vector<std::string> without_repeats(std::vector<std::string> ids) {
    std::set<std::string> seen;
    std::erase_if(ids, [&](const std::string& id) { return !seen.insert(id).second; });
    return ids;
}

auto filter_of(const std::vector<std::string>& words) {
    std::set<std::string> wanted;
    for (const std::string& word : words) wanted.insert(lower_case(word));
    return [wanted](const std::string& word) { return wanted.empty() || wanted.contains(lower_case(word)); };
}

FindCoordinatorResponse::Coordinator locate_coordinator(Exchange& exchange, const ClusterMap& cluster, KeyType type,
                                                        const std::string& key) {
    Failure failure = type == KeyType::kGroup         ? check_group(exchange, key)
                      : type == KeyType::kTransaction ? check_transactional_id(exchange, key)
                                                      : Failure{Code::kInvalidRequest, "the key's type is unknown"};
    if (!failure) {
        const ContainerId place =
            groups::container_of_group({exchange.caller().scope, key}, exchange.loop().shard.containers().size());
        if (const ClusterMap::Node* const node = cluster.server_of(place.number()))
            return {.key = key, .node_id = node->id, .host = node->address.host, .port = node->address.port};
        failure = {Code::kCoordinatorNotAvailable,
                   "no node with a Kafka port serves container " + to_string(place) + " now"};
    }
    return {.key = key, .error_code = exchange.note(failure), .error_message = failure.message};
}

}  // namespace

std::int32_t group_operations(const Exchange& exchange, const std::string& id) {
    const Caller& caller = exchange.caller();
    const bool may_use = caller.may(Permission::kRead, group_resource(caller.scope, id));
    return kGroupDescribeOperation | (may_use ? kGroupUseOperations : 0);
}

// Each scope has its own limits and its own part of the groups' memory, so a user whose rule has a wildcard must not
// invent scopes. A group goes on without the metadata store, so only a definite answer refuses.
Task<Failure> check_scope_of_group(Exchange& exchange) {
    const std::string& scope = exchange.caller().scope;
    if (!exchange.caller().identity) co_return Failure{};
    if (!co_await is_missing_scope(exchange.shared(), scope)) co_return Failure{};
    co_return Failure{Code::kCoordinatorNotAvailable,
                      "the scope " + scope + " does not exist. Run 'millrace scope create " + scope + "'"};
}

Task<FindCoordinatorResponse> serve(Exchange& exchange, FindCoordinatorRequest request) {
    constexpr std::size_t kAnswerBytes = 512;
    FindCoordinatorResponse response;
    if (!co_await exchange.reserve(request.coordinator_keys.size() * kAnswerBytes)) co_return response;
    const ClusterMap cluster = co_await exchange.cluster();
    if (exchange.version() < kFirstFindWithManyKeys) {
        const auto one = locate_coordinator(exchange, cluster, request.key_type, request.key);
        co_return FindCoordinatorResponse{0, one.error_code, one.error_message, one.node_id, one.host, one.port};
    }
    for (const std::string& key : request.coordinator_keys)
        response.coordinators.push_back(locate_coordinator(exchange, cluster, request.key_type, key));
    co_return response;
}

Task<JoinGroupResponse> serve(Exchange& exchange, JoinGroupRequest request) {
    const std::string id = request.group_id;
    const std::string member = request.member_id;
    groups::Origin origin = origin_of(exchange);
    GroupUse use{.kind = RequestKind::kAdds};
    for (const auto& protocol : request.protocols) use.bytes += protocol.metadata.size();
    const auto join = [&](groups::Group& group, groups::StepInputs& inputs, const groups::Context& context,
                          groups::Ticket ticket) {
        origin.ticket = ticket;
        group.join(request, origin, inputs, context);
        if (!inputs.has_need()) request = {};  // the reply may take minutes
    };
    std::optional<groups::Reply> reply;
    Failure failure = check_membership_id(id);
    if (!failure) failure = check_group(exchange, id);
    if (!failure && member.empty()) failure = co_await check_scope_of_group(exchange);
    if (!failure) failure = co_await run_as_member(exchange, id, use, join, &reply);
    if (failure) co_return JoinGroupResponse{.error_code = exchange.note(failure), .member_id = member};
    auto& response = std::get<JoinGroupResponse>(reply->message);
    exchange.note(group_failure(response.error_code, id));
    co_return std::move(response);
}

Task<SyncGroupResponse> serve(Exchange& exchange, SyncGroupRequest request) {
    const std::string id = request.group_id;
    GroupUse use = kAsMember;
    use.kind = RequestKind::kAdds;
    for (const auto& share : request.assignments) use.bytes += share.assignment.size();
    const auto sync = [&](groups::Group& group, const groups::Context& context, groups::Ticket ticket) {
        group.sync(std::move(request), ticket, context);
    };
    std::optional<groups::Reply> reply;
    Failure failure = check_membership_id(id);
    if (!failure) failure = for_member(co_await run_on_group(exchange, id, use, sync, &reply));
    if (failure) co_return SyncGroupResponse{.error_code = exchange.note(failure)};
    auto& response = std::get<SyncGroupResponse>(reply->message);
    exchange.note(group_failure(response.error_code, id));
    co_return std::move(response);
}

Task<HeartbeatResponse> serve(Exchange& exchange, HeartbeatRequest request) {
    Code code = Code::kNone;
    const auto beat = [&](groups::Group& group, groups::StepInputs& inputs, const groups::Context& context,
                          groups::Ticket) {
        code = group.heartbeat({request.member_id, request.group_instance_id, request.generation_id}, inputs, context);
    };
    Failure failure = check_membership_id(request.group_id);
    if (!failure) failure = for_member(co_await run_as_member(exchange, request.group_id, kAsMember, beat));
    co_return HeartbeatResponse{.error_code = exchange.note(failure ? failure : group_failure(code, request.group_id))};
}

Task<LeaveGroupResponse> serve(Exchange& exchange, LeaveGroupRequest request) {
    const bool has_members = exchange.version() >= kFirstLeaveWithMembers;
    if (!has_members) request.members = {{request.member_id}};
    LeaveGroupResponse response;
    const auto leave = [&](groups::Group& group, const groups::Context& context, groups::Ticket) {
        for (auto& one : request.members) {
            const Code code = group.leave({one.member_id, one.group_instance_id}, context);
            response.members.push_back({std::move(one.member_id), std::move(one.group_instance_id), code});
        }
    };
    Failure failure = check_membership_id(request.group_id);
    if (!failure) failure = co_await run_on_group(exchange, request.group_id, {.kind = RequestKind::kFrees}, leave);
    if (failure) co_return LeaveGroupResponse{.error_code = exchange.note(failure)};
    if (!has_members) response.error_code = exchange.note({response.members.front().error_code});
    co_return response;
}

Task<DescribeGroupsResponse> serve(Exchange& exchange, DescribeGroupsRequest request) {
    const std::vector<std::string> ids = without_repeats(std::move(request.groups));
    DescribeGroupsResponse response;
    response.groups.resize(ids.size());
    // Members that exceed the free memory are described in a second pass. The groups lie on several loops.
    std::atomic<std::size_t> bytes{0};
    std::vector<char> is_left(ids.size(), 0);
    bool has_memory = false;
    const auto describe = [&](std::size_t index) -> Task<Result<void>> {
        if (has_memory && is_left[index] == 0) co_return ok();
        auto& answer = response.groups[index];
        const auto look = [&](groups::Group& group, const groups::Context&, groups::Ticket) {
            // As in Kafka, so that no tool takes it for a group with offsets.
            if (group.type() == groups::GroupType::kShare) {
                answer.group_state = "Dead";
                return;
            }
            // The encoded reply has the bytes again.
            if (!has_memory &&
                (bytes += 2 * (group.members().weight() + group.server_assignment().weight())) > kFreeBytes) {
                is_left[index] = 1;
                return;
            }
            answer = group.describe();
            if (!group.exists()) answer.group_state = "Dead";
        };
        const Failure failure = co_await run_on_group(exchange, ids[index], {.access = auth::GroupAccess::kLook}, look);
        if (failure) {
            answer = {.error_code = exchange.note(failure)};
            if (!failure.message.empty()) answer.error_message = failure.message;
        } else if (answer.group_state == "Dead" && exchange.version() >= kFirstDescribeWithMissingGroups) {
            answer.error_code = exchange.note({Code::kGroupIdNotFound});
            answer.error_message = "no classic or consumer group has the id " + printable_id(ids[index]);
        }
        answer.group_id = ids[index];
        if (answer.error_code == Code::kNone && request.include_authorized_operations)
            answer.authorized_operations = group_operations(exchange, ids[index]);
        co_return ok();
    };
    (void)co_await for_each_at_once(exchange.loop().sliced, ids.size(), describe);
    if (bytes <= kFreeBytes) co_return response;
    has_memory = co_await exchange.reserve(bytes);
    if (has_memory) (void)co_await for_each_at_once(exchange.loop().sliced, ids.size(), describe);
    co_return response;
}

// Clients ask every node, so each lists the groups that it coordinates.
Task<ListGroupsResponse> serve(Exchange& exchange, ListGroupsRequest request) {
    const Caller& caller = exchange.caller();
    ListGroupsResponse response;
    // A group's line in the reply is a fraction of its weight.
    if (!co_await exchange.reserve_for_list(exchange.shared().group_budget.used() / 8)) co_return response;
    const auto list = [&](const groups::GroupKey& key, const groups::Group& group) {
        if (caller.may(Permission::kRead, group_resource(key.scope, key.id)) && may_share(caller, key, group))
            response.groups.push_back(
                {key.id, group.head().protocol_type, std::string{group.state()}, std::string{to_string(group.type())}});
    };
    for (Loop* const loop : exchange.shared().loops) {
        Failure failure;
        co_await exchange.run_on(*loop, [&](Subrequest& subrequest) -> Task<void> {
            failure = co_await visit_loop_groups(subrequest, caller.scope, list);
        });
        if (failure) co_return ListGroupsResponse{.error_code = exchange.note(failure)};
    }
    const auto is_state = filter_of(request.states_filter);
    const auto is_type = filter_of(request.types_filter);
    std::erase_if(response.groups,
                  [&](const auto& one) { return !is_state(one.group_state) || !is_type(one.group_type); });
    co_return response;
}

Task<DeleteGroupsResponse> serve(Exchange& exchange, DeleteGroupsRequest request) {
    DeleteGroupsResponse response;
    for (std::string& id : without_repeats(std::move(request.groups_names)))
        response.results.push_back({std::move(id)});
    const auto remove = [&](std::size_t index) -> Task<Result<void>> {
        auto& result = response.results[index];
        bool has_queues = false;
        const auto step = [&has_queues](groups::Group& group) {
            has_queues = !group.starts().empty();
            return group.remove();
        };
        Failure failure = co_await refuse_while_locked(exchange, result.group_id);
        if (!failure) failure = co_await delete_in_group(exchange, result.group_id, step);
        result.error_code = exchange.note(failure);
        // A node that misses this finds out by itself.
        if (has_queues && result.error_code == Code::kNone) (void)co_await notify_queues(exchange, result.group_id);
        co_return ok();
    };
    (void)co_await for_each_at_once(exchange.loop().sliced, response.results.size(), remove);
    co_return response;
}

}  // namespace millrace::kafka::port
