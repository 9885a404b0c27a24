// SPDX-License-Identifier: Apache-2.0
#include "cli/mirror/kafka/group_copies.h"

#include <algorithm>
#include <set>
#include <utility>

#include "client/control/call_into.h"
#include "common/base/text.h"
#include "common/wire/messages.h"
#include "proto/records/kafka_groups.pb.h"
#include "server/frontend/kafka_groups.h"

namespace millrace::mirror {
namespace {

// The offsets of a group without members expire, and a user may have deleted the group.
constexpr std::chrono::minutes kRepeatOffsetsEvery{10};

// A finished topic takes no more offsets, although the group may have gone on at the source since.
Task<Result<void>> account_for_finished(client::ClientCore& target, records::KafkaGroupsRequest request,
                                        std::vector<GroupOffset> offsets, const TopicCopies& topics, Account& account) {
    std::erase_if(offsets, [&](const GroupOffset& one) {
        return !topics.contains(one.partition.topic) ||
               topics.at(one.partition.topic).state != Progress::State::kFinished;
    });
    if (offsets.empty()) co_return ok();
    request.set_action(records::KafkaGroupsRequest::DESCRIBE);
    const auto answer = co_await client::ask(target.controller, proto::kKafkaGroupsMethod, request);
    if (!answer && !answer.error().is(ErrorCode::kNotFound)) co_return answer.error();
    const records::KafkaGroups& reply = answer ? *answer : records::KafkaGroups::default_instance();
    PartitionNumbers reached;
    for (const records::KafkaGroup& group : reply.groups()) {
        for (const auto& topic : group.topics()) {
            for (const auto& one : topic.partitions())
                reached[{topic.name(), one.index()}] =
                    one.end() >= 0 && one.offset() >= one.end() ? INT64_MAX : one.offset();
        }
    }
    for (const GroupOffset& one : offsets) {
        if (reached.try_emplace(one.partition, -1).first->second >= one.offset) continue;
        account.lacking.emplace(Lack::kGroups, "the group " + wire::quoted(request.group()) +
                                                   " is further at the source than in " + one.partition.topic +
                                                   ", which was finished earlier. Set its offsets with Kafka's tools");
    }
    co_return ok();
}

}  // namespace

void GroupCopies::keep_only(const std::vector<SourceGroup>& groups) {
    std::set<std::string_view> kept;
    for (const SourceGroup& group : groups) kept.insert(group.name);
    std::erase_if(stored_, [&](const auto& one) { return !kept.contains(one.first); });
}

Task<Result<void>> GroupCopies::copy(SourceGroup source, Result<std::vector<GroupOffset>> fetched,
                                     const TopicCopies& topics, Account* account) {
    const std::string& group = source.name;
    const std::string title = "the group " + wire::quoted(group);
    if (!fetched && !fetched.error().is(ErrorCode::kNotFound)) co_return fetched.error();
    std::vector<GroupOffset> offsets = fetched ? std::move(*fetched) : std::vector<GroupOffset>{};
    if (account != nullptr && offsets.empty() && source.is_opaque) {
        account->lacking.emplace(Lack::kGroups, title +
                                                    " shows no offsets. It may be a share group, whose progress "
                                                    "no mirror copies");
    }
    std::vector<std::string> names;
    std::set<std::string> others;
    records::KafkaGroupsRequest request;
    request.set_action(records::KafkaGroupsRequest::COPY);
    request.set_scope(scope_);
    request.set_group(group);
    if (account != nullptr)
        MR_CO_TRY_VOID(co_await account_for_finished(context_.target, request, offsets, topics, *account));
    // A target that has restarted may have been restored, and then has older offsets.
    std::uint64_t lost_links = 0;
    std::ranges::sort(offsets, {}, &GroupOffset::partition);
    for (const GroupOffset& offset : offsets) {
        const auto found = topics.find(offset.partition.topic);
        if (found == topics.end()) others.insert(offset.partition.topic);
        if (found == topics.end() || !found->second.runs() || offset.partition.index < 0 ||
            std::cmp_greater_equal(offset.partition.index, found->second.partitions.size()))
            continue;
        const PartitionCopy& partition = found->second.partitions[static_cast<std::size_t>(offset.partition.index)];
        // The offsets of a topic that was made anew mean nothing in the copy.
        if (!context_.is_dry_run && (!partition.note || !partition.is_confirmed)) {
            if (account != nullptr) co_return Error{ErrorCode::kUnavailable, found->first + " is resuming"};
            continue;
        }
        lost_links = std::max(lost_links, partition.asked_on);
        if (request.topics().empty() || request.topics().rbegin()->name() != found->first) {
            request.add_topics()->set_name(found->first);
            names.push_back(found->first);
            request.mutable_topics()->rbegin()->set_id(found->second.id);
        }
        // Without offsets, the request only asks whether the group runs on the target.
        if (context_.is_dry_run) continue;
        auto& one = *request.mutable_topics()->rbegin()->add_partitions();
        one.set_index(offset.partition.index);
        one.set_offset(std::min(offset.offset, partition.end));
        one.set_metadata(offset.metadata);
    }
    if (request.topics().empty()) co_return ok();

    client::ClientCore& target = context_.target;
    const std::size_t digest = std::hash<std::string>{}(request.SerializeAsString()) + lost_links;
    const MonotonicTime now = target.runtime.clock.now();
    if (const auto old = stored_.find(group); account == nullptr && old != stored_.end() &&
                                              old->second.digest == digest && !old->second.runs_on_copy &&
                                              now < old->second.at + kRepeatOffsetsEvery)
        co_return ok();
    const auto answer = co_await server::send_to_kafka_groups(target.controller, request, target.controller.normally());
    if (!answer && answer.error().is(ErrorCode::kUnsupported)) {
        co_return Error{ErrorCode::kUnsupported,
                        "cannot copy the offsets of groups: the target has no Kafka port. Start its servers with "
                        "--kafka-port, or leave the groups out with --groups ''"};
    }
    if (!answer) co_return Error{answer.error()}.while_doing("copying the offsets of " + title);
    const records::KafkaGroups& reply = *answer;
    Stored& stored = stored_[group];
    if (!reply.troubles().empty() && !stored.runs_on_copy && !context_.finishes) context_.say(reply.troubles(0));
    stored = {digest, now, !reply.troubles().empty()};
    if (account == nullptr) co_return ok();
    if (stored.runs_on_copy) {
        account->lacking.emplace(Lack::kGroups, reply.troubles(0) +
                                                    ". To get the source's, stop its consumers there, "
                                                    "and remove it with 'millrace group delete'");
    } else {
        account->copied.insert(title + ", with its offsets in " + join(names, ", "));
    }
    if (!others.empty())
        account->remarks.insert(title + " also reads " + join({others.begin(), others.end()}, ", ") +
                                ", which --topics leaves out");
    if (source.has_members && !context_.is_dry_run)
        account->remarks.insert(title + " still has members at the source, whose later commits are not copied");
    co_return ok();
}

}  // namespace millrace::mirror
