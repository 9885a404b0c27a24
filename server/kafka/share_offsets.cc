// SPDX-License-Identifier: Apache-2.0
//
// The calls that show, move and delete the start offsets of a share group.
#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "common/runtime/crossing.h"
#include "common/telemetry/audit.h"
#include "server/kafka/group_requests.h"
#include "server/kafka/handlers.h"

namespace millrace::kafka::port {
namespace {

using ShareOffsets = DescribeShareGroupOffsetsResponse;

void set_outcome(const Exchange& exchange, auto& answer, const Failure& failure) {
    answer.error_code = exchange.note(failure);
    if (!failure.message.empty()) answer.error_message = failure.message;
}

Failure check_share_group(const Exchange& exchange, const std::string& id) {
    return id.empty() ? Failure{Code::kInvalidGroupId} : check_group(exchange, id);
}

Task<Failure> describe_share_offsets(Exchange& exchange, const DescribeShareGroupOffsetsRequest::Group& asked,
                                     std::vector<ShareOffsets::Topic>& answers) {
    const auto group = co_await administer(exchange, records::KafkaGroupsRequest::DESCRIBE, asked.group_id);
    if (!group && !group.error().is(ErrorCode::kNotFound)) co_return failure_in_group(group.error());
    std::map<groups::PartitionKey, ShareOffsets::Partition> known;
    for (int place = 0; group && group->type() == "share" && place < group->topics_size(); ++place) {
        const auto& topic = group->topics(place);
        if (!may_read_topic(exchange.caller(), group->scope(), topic.name())) continue;
        ShareOffsets::Topic answer{topic.name(), to_topic_id(topic.id())};
        for (const auto& one : topic.partitions()) {
            // Without its queue's answer, a partition would show the offset of its last reset.
            if (one.lag() < 0) co_return Failure{Code::kCoordinatorLoadInProgress};
            answer.partitions.push_back(known[{topic.id(), one.index()}] = {one.index(), one.offset(), -1, one.lag()});
        }
        if (!asked.topics) answers.push_back(std::move(answer));
    }
    if (!asked.topics) co_return Failure{};
    for (const auto& topic : *asked.topics) {
        const FoundTopic found = co_await exchange.find_topic(topic.topic_name, Permission::kRead);
        if (found.failure.code == Code::kRequestTimedOut) co_return Failure{Code::kCoordinatorLoadInProgress};
        const Code code =
            found.failure.code == Code::kTopicAuthorizationFailed ? exchange.note(found.failure) : Code::kNone;
        answers.push_back({topic.topic_name, found.topic ? id_of(*found.topic) : TopicId{}});
        for (const std::int32_t index : topic.partitions) {
            const auto one = found.topic ? known.find({found.topic->id, index}) : known.end();
            answers.back().partitions.push_back(
                one != known.end() ? one->second
                                   : ShareOffsets::Partition{.partition_index = index, .error_code = code});
        }
    }
    co_return Failure{};
}

Task<Failure> alter_share_offsets(Exchange& exchange, const AlterShareGroupOffsetsRequest& request,
                                  AlterShareGroupOffsetsResponse& response) {
    Shared& shared = exchange.shared();
    const Caller& caller = exchange.caller();
    const std::string& id = request.group_id;
    if (Failure refused = check_share_group(exchange, id)) co_return refused;
    groups::ShareSettings settings;
    const auto look = [&](groups::Group& group, const groups::Context&, groups::Ticket) {
        settings = groups::share_settings(groups::with_defaults(group.settings(), shared.options.group_defaults));
    };
    if (Failure failure = co_await run_on_group(exchange, id, {}, look)) co_return failure;
    co_await shared.topics.refresh();
    std::map<std::string, FoundTopic> topics;
    std::vector<std::string> names;
    for (const auto& topic : request.topics) {
        if (topics.contains(topic.topic_name)) continue;
        const FoundTopic found = co_await exchange.find_topic(topic.topic_name, Permission::kRead);
        if (found.failure.code == Code::kRequestTimedOut) co_return Failure{Code::kCoordinatorLoadInProgress};
        if (found.topic) names.push_back(topic.topic_name);
        topics[topic.topic_name] = found;
    }
    const auto find = [&] { return exchange.port().admin.find_starts(caller.scope, names, settings); };
    auto usual = co_await on(shared.main.executor, find);
    settings.start = groups::ShareSettings::Start::kEarliest;
    auto heads = co_await on(shared.main.executor, find);
    settings.start = groups::ShareSettings::Start::kLatest;
    auto ends = co_await on(shared.main.executor, find);
    for (const auto* const one : {&usual, &heads, &ends}) {
        if (!*one) co_return Failure{Code::kCoordinatorLoadInProgress, one->error().detail()};
    }

    groups::Starts starts;
    std::string detail;
    for (const auto& topic : request.topics) {
        const FoundTopic& found = topics[topic.topic_name];
        const std::uint64_t topic_id = found.topic ? found.topic->id : 0;
        const auto& limits = (*ends)[topic_id].partitions;
        response.responses.push_back({topic.topic_name, found.topic ? id_of(*found.topic) : TopicId{}});
        for (const auto& [index, offset] : topic.partitions) {
            // A start beyond the end would skip records that are yet to come.
            const Code code = found.failure                                    ? found.failure.code
                              : !limits.contains(index)                        ? Code::kUnknownTopicOrPartition
                              : offset < 0 || offset > limits.at(index).offset ? Code::kOffsetOutOfRange
                                                                               : Code::kNone;
            response.responses.back().partitions.push_back({index, exchange.note({code})});
            if (code != Code::kNone) continue;
            starts[topic_id].name = topic.topic_name;
            // The queue would report the offsets before the head as lost.
            starts[topic_id].partitions[index].offset = std::max(offset, (*heads)[topic_id].partitions[index].offset);
            if (detail.size() < 600)
                detail += " " + topic.topic_name + "-" + std::to_string(index) + ":" + std::to_string(offset);
        }
    }
    if (starts.empty()) co_return Failure{};
    if (Failure failure = co_await refuse_while_locked(exchange, id, names)) co_return failure;
    groups::Refusal refusal;
    const auto reset = [&](groups::Group& group, const groups::Context& context, groups::Ticket) {
        // The other partitions of a new topic start where the settings say.
        for (auto& [topic_id, topic] : starts) {
            if (!group.reads(topic.name)) topic.partitions.merge((*usual)[topic_id].partitions);
        }
        refusal = group.reset_starts(starts, context);
    };
    const GroupUse use{.kind = RequestKind::kAdds, .access = auth::GroupAccess::kChange};
    if (Failure failure = co_await run_on_group(exchange, id, use, reset)) co_return failure;
    if (refusal) co_return group_failure(refusal.code, id, refusal.why);
    audit::note(audit::Trail::kOffsets, {std::string{caller.name()}, caller.credentials.peer, "AlterShareGroupOffsets",
                                         caller.scope + "/" + escaped_group_id(id), detail.substr(1)});
    co_return co_await notify_queues(exchange, id);
}

}  // namespace

Task<Failure> notify_queues(Exchange& exchange, std::string id) {
    Shared& shared = exchange.shared();
    const Result<void> done = co_await on(
        shared.main.executor, [&] { return exchange.port().admin.refresh_queues(exchange.caller().scope, id); });
    co_return done ? Failure{} : Failure{Code::kCoordinatorLoadInProgress, done.error().detail()};
}

Task<DescribeShareGroupOffsetsResponse> serve(Exchange& exchange, DescribeShareGroupOffsetsRequest request) {
    ShareOffsets response;
    std::size_t unreserved = 0;
    for (std::set<std::string_view> seen; const auto& asked : request.groups) {
        if (!seen.insert(asked.group_id).second) continue;
        ShareOffsets::Group answer{asked.group_id};
        const Failure failure = co_await describe_share_offsets(exchange, asked, answer.topics);
        set_outcome(exchange, answer, failure);
        if (failure) answer.topics.clear();
        for (const auto& topic : answer.topics)
            unreserved += 2 * topic.partitions.size() * sizeof(ShareOffsets::Partition);
        if (unreserved > kFreeBytes) {
            if (!co_await exchange.reserve(std::exchange(unreserved, 0))) break;
        }
        response.groups.push_back(std::move(answer));
    }
    co_return response;
}

Task<AlterShareGroupOffsetsResponse> serve(Exchange& exchange, AlterShareGroupOffsetsRequest request) {
    AlterShareGroupOffsetsResponse response;
    const Failure failure = co_await alter_share_offsets(exchange, request, response);
    set_outcome(exchange, response, failure);
    if (failure) response.responses.clear();
    co_return response;
}

Task<DeleteShareGroupOffsetsResponse> serve(Exchange& exchange, DeleteShareGroupOffsetsRequest request) {
    DeleteShareGroupOffsetsResponse response;
    Failure failure = check_share_group(exchange, request.group_id);
    if (!failure) co_await exchange.shared().topics.refresh();
    for (const auto& topic : request.topics) {
        if (failure) break;
        const FoundTopic found = co_await exchange.find_topic(topic.topic_name, Permission::kRead);
        response.responses.push_back({topic.topic_name, found.topic ? id_of(*found.topic) : TopicId{}});
        set_outcome(exchange, response.responses.back(), found.failure);
    }
    const auto remove = [&](groups::Group& group) {
        if (group.type() != groups::GroupType::kShare) return Code::kGroupIdNotFound;
        if (group.size() > 0) return Code::kNonEmptyGroup;
        for (auto& one : response.responses) {
            if (one.error_code != Code::kNone && one.error_code != Code::kUnknownTopicOrPartition) continue;
            if (one.error_code == Code::kNone && !group.reads(one.topic_name))
                one.error_code = Code::kUnknownTopicOrPartition;
            group.forget_topics(one.topic_name);
        }
        return Code::kNone;
    };
    std::vector<std::string> names;
    for (const auto& one : response.responses) names.push_back(one.topic_name);
    if (!failure) failure = co_await refuse_while_locked(exchange, request.group_id, std::move(names));
    if (!failure) failure = co_await delete_in_group(exchange, request.group_id, remove);
    // A node that misses this finds out by itself.
    if (!failure) (void)co_await notify_queues(exchange, request.group_id);
    set_outcome(exchange, response, failure);
    if (failure) response.responses.clear();
    co_return response;
}

}  // namespace millrace::kafka::port
