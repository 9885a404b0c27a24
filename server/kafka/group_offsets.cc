// SPDX-License-Identifier: Apache-2.0
//
// The calls about a group's committed offsets.
#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "common/telemetry/audit.h"
#include "server/kafka/group_requests.h"
#include "server/kafka/handlers.h"

namespace millrace::kafka::port {
namespace {

constexpr Version kFirstFetchWithGroupError = 2;

// kCoordinatorLoadInProgress means that the metadata store does not answer, and makes clients retry.
Task<FoundTopic> find_read_topic(Exchange& exchange, std::string name) {
    FoundTopic found = co_await exchange.find_topic(std::move(name), Permission::kRead);
    Code& code = found.failure.code;
    if (code == Code::kInvalidTopicException) code = Code::kUnknownTopicOrPartition;
    if (code == Code::kRequestTimedOut) code = Code::kCoordinatorLoadInProgress;
    co_return found;
}

// Returns one edit for each partition of the request, in its order. `refused` is the failure of the whole group.
template <class Request>
Task<std::vector<groups::OffsetEdit>> edits_of(Exchange& exchange, const Request& request, Failure refused) {
    std::vector<groups::OffsetEdit> edits;
    for (const auto& topic : request.topics) {
        FoundTopic found{};
        if (!refused) found = co_await find_read_topic(exchange, topic.name);
        const Code code = exchange.note(found.failure);
        for (const auto& partition : topic.partitions) {
            const std::int32_t index = partition.partition_index;
            groups::OffsetEdit& edit = edits.emplace_back();
            edit.code = code;
            if (!found.topic) continue;
            edit = {found.topic->name, {found.topic->id, index}};
            if (index < 0 || std::cmp_greater_equal(index, found.topic->partitions.size()))
                edit.code = Code::kUnknownTopicOrPartition;
            if constexpr (requires { partition.committed_offset; })
                edit.value = {partition.committed_offset, std::max(partition.committed_leader_epoch, -1),
                              partition.committed_metadata.value_or("")};
        }
    }
    co_return edits;
}

template <class Request>
std::vector<TopicOutcomes> outcomes_of(const Request& request, const std::vector<groups::OffsetEdit>& edits) {
    std::vector<TopicOutcomes> outcomes;
    auto edit = edits.begin();
    for (const auto& topic : request.topics) {
        outcomes.push_back({topic.name});
        for (const auto& partition : topic.partitions)
            outcomes.back().partitions.push_back({partition.partition_index, (edit++)->code});
    }
    return outcomes;
}

OffsetFetchResponse::Partition fetched_offset(std::int32_t index, const groups::Offset& offset) {
    return {index, offset.offset, std::max(offset.leader_epoch, -1), offset.metadata.text()};
}

OffsetFetchResponse::Partition unstable_offset(std::int32_t index) {
    return {.partition_index = index, .error_code = Code::kUnstableOffsetCommit};
}

// `size_of` gives the bytes that `copy` takes from the group. A large copy waits for its memory, and then asks again.
Task<Failure> copy_offsets_out(Exchange& exchange, const std::string& id,
                               std::function<std::size_t(const groups::Group&)> size_of, GroupStep copy) {
    constexpr GroupUse kUse{.access = auth::GroupAccess::kLook, .checks_topics = false};
    std::size_t bytes = 0;
    const auto copy_if_small = [&](groups::Group& group, const groups::Context& context, groups::Ticket ticket) {
        bytes = 2 * size_of(group);  // the encoded reply has them again
        if (bytes <= kFreeBytes) copy(group, context, ticket);
    };
    Failure failure = co_await run_on_group(exchange, id, kUse, copy_if_small);
    if (failure || bytes <= kFreeBytes) co_return failure;
    if (!co_await exchange.reserve(bytes)) co_return Failure{Code::kCoordinatorNotAvailable};
    co_return co_await run_on_group(exchange, id, kUse, std::move(copy));
}

Task<Failure> fetch_all_offsets(Exchange& exchange, const OffsetFetchRequest& request, OffsetFetchResponse& response) {
    const std::string& id = request.group_id;
    groups::Offsets offsets;
    std::set<groups::PartitionKey> unstable;
    const auto copy = [&](groups::Group& group, const groups::Context&, groups::Ticket) {
        offsets = group.offsets();
        if (!request.require_stable || !group.has_open_transaction()) return;
        for (const auto& [topic_id, topic] : offsets) {
            for (const auto& [index, offset] : topic.partitions) {
                if (group.is_unstable({topic_id, index})) unstable.insert({topic_id, index});
            }
        }
    };
    const auto size_of = [](const groups::Group& group) {
        return 2 * group.lasting_weight();  // the copy, and the reply
    };
    if (Failure failure = co_await copy_offsets_out(exchange, id, size_of, copy)) co_return failure;
    for (const auto& [topic_id, topic] : offsets) {
        if (!may_read_topic(exchange.caller(), exchange.caller().scope, topic.name)) continue;
        const FoundTopic found = co_await find_read_topic(exchange, topic.name);
        if (found.failure.code == Code::kCoordinatorLoadInProgress) co_return found.failure;
        if (!found.topic || found.topic->id != topic_id) continue;
        response.topics.push_back({topic.name});
        for (const auto& [index, offset] : topic.partitions)
            response.topics.back().partitions.push_back(
                unstable.contains({topic_id, index}) ? unstable_offset(index) : fetched_offset(index, offset));
    }
    co_return Failure{};
}

// `response` lists the wanted partitions.
Task<Failure> fetch_listed_offsets(Exchange& exchange, const OffsetFetchRequest& request,
                                   OffsetFetchResponse& response) {
    std::vector<TopicHandle> topics;
    for (auto& topic : response.topics) {
        const FoundTopic found = co_await find_read_topic(exchange, topic.name);
        // An answer without an offset would make the consumer skip or repeat records.
        if (found.failure.code == Code::kCoordinatorLoadInProgress) co_return found.failure;
        topics.push_back(found.topic);
        if (found.failure.code != Code::kTopicAuthorizationFailed) continue;
        const Code code = exchange.note(found.failure);
        for (auto& partition : topic.partitions) partition.error_code = code;
    }
    const auto look_up = [&](groups::Group& group, const groups::Context&, groups::Ticket) {
        for (std::size_t place = 0; place < topics.size(); ++place) {
            if (!topics[place]) continue;
            for (auto& one : response.topics[place].partitions) {
                const groups::PartitionKey partition{topics[place]->id, one.partition_index};
                if (request.require_stable && group.is_unstable(partition))
                    one = unstable_offset(one.partition_index);
                else if (const groups::Offset* const offset = group.find(partition))
                    one = fetched_offset(one.partition_index, *offset);
            }
        }
    };
    const auto size_of = [&](const groups::Group& group) {
        std::size_t bytes = 0;
        for (std::size_t place = 0; place < topics.size(); ++place) {
            if (!topics[place]) continue;
            for (const auto& one : response.topics[place].partitions) {
                if (const groups::Offset* const offset = group.find({topics[place]->id, one.partition_index}))
                    bytes += offset->metadata.size();
            }
        }
        return bytes;
    };
    co_return co_await copy_offsets_out(exchange, request.group_id, size_of, look_up);
}

Task<OffsetFetchResponse> fetch_group_offsets(Exchange& exchange, OffsetFetchRequest request) {
    OffsetFetchResponse response;
    if (request.topics) {
        std::map<std::string_view, std::size_t> places;
        std::set<std::pair<std::size_t, std::int32_t>> seen;
        for (const auto& topic : *request.topics) {
            const auto [place, is_new] = places.try_emplace(topic.name, response.topics.size());
            if (is_new) response.topics.push_back({topic.name});
            for (const std::int32_t index : topic.partition_indexes) {
                if (seen.emplace(place->second, index).second)
                    response.topics[place->second].partitions.push_back({index});
            }
        }
    }
    Failure failure = check_group(exchange, request.group_id);
    if (!failure)
        failure = co_await (request.topics ? fetch_listed_offsets : fetch_all_offsets)(exchange, request, response);
    if (!failure) co_return response;
    response.error_code = exchange.note(failure);
    if (exchange.version() >= kFirstFetchWithGroupError) response.topics.clear();
    for (auto& topic : response.topics) {
        for (auto& one : topic.partitions) one = {.partition_index = one.partition_index, .error_code = failure.code};
    }
    co_return response;
}

// Kafka's tools reset a group with a commit from outside its members.
void audit_offsets(const Exchange& exchange, const std::string& group, const std::vector<groups::OffsetEdit>& edits) {
    constexpr std::size_t kDetailBytesMax = 600;
    std::string detail;
    for (const groups::OffsetEdit& edit : edits) {
        if (edit.code != Code::kNone || detail.size() > kDetailBytesMax) continue;
        detail += (detail.empty() ? "" : " ") + edit.topic + "-" + std::to_string(edit.partition.index) + ":" +
                  std::to_string(edit.value.offset);
    }
    if (detail.empty()) return;
    const Caller& caller = exchange.caller();
    audit::note(audit::Trail::kOffsets,
                {std::string{caller.name()}, caller.credentials.peer, std::string{to_string(exchange.header().call)},
                 caller.scope + "/" + escaped_group_id(group), detail});
}

using CommitStep = std::function<Code(groups::Group&, std::span<groups::OffsetEdit>, const groups::Context&)>;

template <class Request>
Task<std::vector<TopicOutcomes>> commit_offsets(Exchange& exchange, const Request& request, std::int32_t generation,
                                                Failure failure, CommitStep step) {
    std::size_t name_bytes = 0;  // each edit repeats its topic's name
    for (const auto& topic : request.topics) name_bytes += topic.partitions.size() * topic.name.size();
    if (!co_await exchange.reserve(name_bytes)) co_return std::vector<TopicOutcomes>{};
    if (!failure) failure = check_group(exchange, request.group_id);
    // The topic may just have been made again. A member has fetched its offsets first, which has the same effect.
    if (!failure && generation < 0) co_await exchange.shared().topics.refresh();
    std::vector<groups::OffsetEdit> edits = co_await edits_of(exchange, request, failure);
    GroupUse use{.kind = RequestKind::kAdds};
    const std::string user = owner_name(exchange.caller());
    for (const groups::OffsetEdit& edit : edits) use.bytes += weight_of(edit.value);
    Code code = Code::kNone;
    const auto commit = [&](groups::Group& group, const groups::Context& context, groups::Ticket) {
        code = step(group, edits, context);
        if (code == Code::kNone && std::ranges::count(edits, Code::kNone, &groups::OffsetEdit::code) > 0)
            group.claim(user);
    };
    if (!failure) failure = co_await run_on_group(exchange, request.group_id, use, commit);
    if (!failure && code == Code::kNetworkException)
        refuse_old_connection(exchange);
    else
        code = exchange.note(failure ? failure : group_failure(code, request.group_id));
    bool is_full = false;
    for (groups::OffsetEdit& edit : edits) {
        if (code != Code::kNone && edit.code != Code::kTopicAuthorizationFailed) edit.code = code;
        is_full = is_full || edit.code == Code::kInvalidCommitOffsetSize;
    }
    if (generation < 0 && audit::is_on()) audit_offsets(exchange, request.group_id, edits);
    if (is_full) exchange.note(group_failure(Code::kInvalidCommitOffsetSize, request.group_id));
    co_return outcomes_of(request, edits);
}

}  // namespace

Task<OffsetCommitResponse> serve(Exchange& exchange, OffsetCommitRequest request) {
    const groups::Claim claim{request.member_id, request.group_instance_id, request.generation_id_or_member_epoch};
    const auto commit = [&](groups::Group& group, std::span<groups::OffsetEdit> edits, const groups::Context& context) {
        return group.commit(claim, edits, context);
    };
    co_return OffsetCommitResponse{.topics = co_await commit_offsets(exchange, request, claim.generation, {}, commit)};
}

Task<TxnOffsetCommitResponse> serve(Exchange& exchange, TxnOffsetCommitRequest request) {
    const groups::Claim claim{request.member_id, request.group_instance_id, request.generation_id};
    const auto commit = [&](groups::Group& group, std::span<groups::OffsetEdit> edits, const groups::Context& context) {
        return group.commit_later({request.producer_id, request.producer_epoch},
                                  groups::connection_number(exchange.connected_at()), claim, edits, context);
    };
    const Failure refused = check_transactional_id(exchange, request.transactional_id);
    co_return TxnOffsetCommitResponse{
        .topics = co_await commit_offsets(exchange, request, claim.generation, refused, commit)};
}

Task<OffsetFetchResponse> serve(Exchange& exchange, OffsetFetchRequest request) {
    // A topic that was made again must not inherit the old one's offsets.
    co_await exchange.shared().topics.refresh();
    if (exchange.version() < kFirstFetchWithManyGroups)
        co_return co_await fetch_group_offsets(exchange, std::move(request));
    OffsetFetchResponse response;
    std::set<std::string_view> seen;
    std::size_t unreserved_bytes = 0;
    for (auto& group : request.groups) {
        if (!seen.insert(group.group_id).second) continue;
        OffsetFetchResponse one =
            co_await fetch_group_offsets(exchange, {group.group_id, std::move(group.topics), request.require_stable});
        // A large group has taken its own memory, but many small ones add up.
        std::size_t bytes = 0;
        for (const auto& topic : one.topics) {
            for (const auto& partition : topic.partitions) bytes += 2 * (sizeof partition + partition.metadata->size());
        }
        unreserved_bytes += std::min(bytes, kFreeBytes);
        if (unreserved_bytes > kFreeBytes) {
            if (!co_await exchange.reserve(std::exchange(unreserved_bytes, 0))) break;
        }
        response.groups.push_back({group.group_id, std::move(one.topics), one.error_code});
    }
    co_return response;
}

Task<OffsetDeleteResponse> serve(Exchange& exchange, OffsetDeleteRequest request) {
    std::size_t bytes = 0;
    for (const auto& topic : request.topics)
        bytes += topic.partitions.size() * (2 * sizeof(groups::OffsetEdit) + topic.name.size());
    if (!co_await exchange.reserve(bytes)) co_return OffsetDeleteResponse{};
    Failure failure = check_group(exchange, request.group_id);
    if (!failure) co_await exchange.shared().topics.refresh();
    std::vector<groups::OffsetEdit> edits = co_await edits_of(exchange, request, failure);
    const auto remove = [&](groups::Group& group) { return group.remove_offsets(edits); };
    if (!failure) failure = co_await delete_in_group(exchange, request.group_id, remove);
    if (failure) co_return OffsetDeleteResponse{.error_code = exchange.note(failure)};
    co_return OffsetDeleteResponse{.topics = outcomes_of(request, edits)};
}

}  // namespace millrace::kafka::port
