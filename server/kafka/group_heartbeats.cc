// SPDX-License-Identifier: Apache-2.0
//
// The heartbeats and descriptions of consumer groups and share groups, whose partitions the server assigns.
#include <algorithm>
#include <set>
#include <utility>

#include "server/kafka/group_requests.h"
#include "server/kafka/handlers.h"

namespace millrace::kafka::port {
namespace {

using groups::GroupType;

Failure check_beat(const Exchange& exchange, GroupType type, const groups::Beat& beat) {
    const auto invalid = [](const char* why) { return Failure{Code::kInvalidRequest, why}; };
    if (beat.group_id.empty() || beat.member_id.empty() || beat.instance_id == "")
        return invalid("the ids of the group, the member and the instance cannot be empty");
    if (Failure refused = check_group(exchange, beat.group_id)) return refused;
    if (beat.member_epoch < (type == GroupType::kShare ? kLeaveEpoch : kAwayEpoch))
        return invalid("the member's epoch is invalid");
    if (beat.member_epoch < 0) return {};
    if (beat.member_epoch == kJoinEpoch) {
        if (!beat.subscribed_topic_names && !beat.subscribed_topic_regex)
            return invalid("a member that joins needs a subscription");
        if (type == GroupType::kConsumer &&
            (beat.rebalance_timeout_ms < 0 || !beat.topic_partitions || !beat.topic_partitions->empty()))
            return invalid("a member that joins needs a rebalance timeout and an empty list of partitions");
    }
    if (beat.server_assignor && beat.server_assignor != "uniform" && beat.server_assignor != "range")
        return {Code::kUnsupportedAssignor, "group.remote.assignor must be uniform or range"};
    if (!beat.subscribed_topic_names || !exchange.caller().identity) return {};
    for (const std::string& name : *beat.subscribed_topic_names) {
        if (!check_topic_name(name)) continue;
        const std::string resource = auth::stream_resource(exchange.caller().scope, name);
        if (Failure denied = exchange.need(Permission::kRead, resource, Code::kTopicAuthorizationFailed)) return denied;
    }
    return {};
}

Task<BeatReply> answer_beat(Exchange& exchange, GroupType type, groups::Beat beat) {
    const groups::Origin origin = origin_of(exchange);
    const bool joins = beat.member_epoch == kJoinEpoch;
    if (joins && beat.member_id.empty() && origin.version == 0)
        beat.member_id = groups::new_member_id(origin.client_id, exchange.loop().runtime.random);
    // Members choose their ids, so an id proves no permission, and each heartbeat checks the group's topics.
    const GroupUse use{.kind = joins                   ? RequestKind::kAdds
                               : beat.member_epoch < 0 ? RequestKind::kFrees
                                                       : RequestKind::kOther,
                       .sees_offsets = joins};
    BeatReply reply;
    const auto step = [&](groups::Group& group, groups::StepInputs& inputs, const groups::Context& context,
                          groups::Ticket) { reply = group.heartbeat(type, beat, origin, inputs, context); };
    Failure failure = check_beat(exchange, type, beat);
    if (!failure && joins) failure = co_await check_scope_of_group(exchange);
    if (!failure) failure = co_await run_as_member(exchange, beat.group_id, use, step);
    if (!failure) failure = group_failure(reply.error_code, beat.group_id, reply.error_message.value_or(""));
    if (!failure) co_return reply;
    co_return BeatReply{0, exchange.note(failure), failure.message.empty() ? to_string(failure.code) : failure.message};
}

using GroupView = DescribedGroup<ConsumerGroupDescribeResponse::Member>;

Task<std::vector<GroupView>> describe_assigned_groups(Exchange& exchange, GroupType type,
                                                      const GroupDescribeRequest& question) {
    // A partition of a share group has no weight in the members that get it.
    const std::size_t slices = type == GroupType::kShare ? 8 * groups::kSharePairsMax : 0;
    const Caller& caller = exchange.caller();
    std::vector<GroupView> views;
    std::size_t unreserved = 0;
    for (std::set<std::string_view> seen; const std::string& id : question.group_ids) {
        if (!seen.insert(id).second) continue;
        GroupView view;
        Failure refusal;
        std::size_t bytes = 0;
        const auto look = [&](groups::Group& group, const groups::Context&, groups::Ticket) {
            const auto may_read = [&](const std::string& name) {
                return !check_topic_name(name) || may_read_topic(caller, caller.scope, name);
            };
            if (group.type() != type) {
                // Clients then ask with DescribeGroups.
                refusal = {Code::kGroupIdNotFound, "no " + std::string{to_string(type)} + " group has this id"};
            } else if (caller.identity && !std::ranges::all_of(group.server_assignment().subscriptions(), may_read)) {
                refusal = {Code::kTopicAuthorizationFailed, "the user needs READ on every topic of the group"};
            } else if (bytes > 0) {
                view = group.server_assignment().describe();
            } else {
                bytes = 2 * group.server_assignment().weight() +
                        std::min(slices, group.size() * group.lasting_weight() / 8);
                if ((unreserved += bytes) <= kFreeBytes) view = group.server_assignment().describe();
            }
        };
        Failure failure = co_await run_on_group(exchange, id, {.access = auth::GroupAccess::kLook}, look);
        if (unreserved > kFreeBytes) {
            if (!co_await exchange.reserve(std::exchange(unreserved, 0))) break;
            failure = co_await run_on_group(exchange, id, {.access = auth::GroupAccess::kLook}, look);
        }
        if (failure)
            view = {exchange.note(failure), failure.message};
        else if (refusal)
            view = {exchange.note({refusal.code}), refusal.message};
        else if (question.include_authorized_operations)
            view.authorized_operations = group_operations(exchange, id);
        view.group_id = id;
        views.push_back(std::move(view));
    }
    co_return views;
}

}  // namespace

Task<ConsumerGroupHeartbeatResponse> serve(Exchange& exchange, ConsumerGroupHeartbeatRequest request) {
    co_return ConsumerGroupHeartbeatResponse{co_await answer_beat(exchange, GroupType::kConsumer, std::move(request))};
}

Task<ShareGroupHeartbeatResponse> serve(Exchange& exchange, ShareGroupHeartbeatRequest request) {
    groups::Beat beat{.group_id = request.group_id,
                      .member_id = request.member_id,
                      .member_epoch = request.member_epoch,
                      .rack_id = request.rack_id,
                      .subscribed_topic_names = std::move(request.subscribed_topic_names)};
    co_return ShareGroupHeartbeatResponse{co_await answer_beat(exchange, GroupType::kShare, std::move(beat))};
}

Task<ConsumerGroupDescribeResponse> serve(Exchange& exchange, ConsumerGroupDescribeRequest request) {
    co_return ConsumerGroupDescribeResponse{0,
                                            co_await describe_assigned_groups(exchange, GroupType::kConsumer, request)};
}

Task<ShareGroupDescribeResponse> serve(Exchange& exchange, ShareGroupDescribeRequest request) {
    ShareGroupDescribeResponse response;
    std::vector<GroupView> views = co_await describe_assigned_groups(exchange, GroupType::kShare, request);
    for (GroupView& view : views) {
        response.groups.push_back({view.error_code,
                                   view.error_message,
                                   view.group_id,
                                   view.group_state,
                                   view.group_epoch,
                                   view.assignment_epoch,
                                   view.assignor_name,
                                   {},
                                   view.authorized_operations});
        for (auto& one : std::exchange(view.members, {}))
            response.groups.back().members.push_back({one.member_id, one.rack_id, one.member_epoch, one.client_id,
                                                      one.client_host, std::move(one.subscribed_topic_names),
                                                      std::move(one.assignment)});
    }
    co_return response;
}

}  // namespace millrace::kafka::port
