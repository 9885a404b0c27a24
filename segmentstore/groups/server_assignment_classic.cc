// SPDX-License-Identifier: Apache-2.0
//
// The part of ServerAssignment that serves classic members, so that a group can change its protocol member by member.
#include <algorithm>
#include <utility>

#include "common/kafka/messages/codec.h"
#include "common/runtime/mutant.h"
#include "segmentstore/groups/server_assignment.h"

namespace millrace::kafka::groups {
namespace {

TopicSubscription subscription_of(const Subscription& subscription) {
    const std::set<std::string> sorted{subscription.topics.begin(), subscription.topics.end()};
    return {{sorted.begin(), sorted.end()}};
}

// A name stands for two topics while a member still holds partitions of a deleted one.
using TopicsByName = std::multimap<std::string_view, const SubscribedTopics::value_type*>;

TopicsByName by_name(const SubscribedTopics& topics) {
    TopicsByName named;
    for (const auto& topic : topics) named.emplace(topic.second.name, &topic);
    return named;
}

// Leaves out the partitions that do not exist.
std::set<PartitionKey> keys_of(const std::vector<TopicPartitions>& named, const TopicsByName& topics) {
    std::set<PartitionKey> keys;
    for (const TopicPartitions& one : named) {
        for (auto [next, end] = topics.equal_range(one.topic); next != end; ++next) {
            const auto& [id, topic] = *next->second;
            for (const std::int32_t index : one.partitions) {
                if (index >= 0 && index < topic.partitions) keys.insert({id, index});
            }
        }
    }
    return keys;
}

bool speaks(const Member& member, const std::string& protocol) {
    return std::ranges::count(member.protocols, protocol, &Protocol::name) > 0;
}

}  // namespace

Code ServerAssignment::check_classic(const Claim& claim) const {
    if (const Code code = check(claim.member, claim.instance); code != Code::kNone) return code;
    const AssignedMember& member = entries_.at(claim.member).member;
    if (!member.is_classic()) return Code::kUnknownMemberId;
    return claim.generation == member.epoch ? Code::kNone : Code::kIllegalGeneration;
}

JoinGroupResponse ServerAssignment::join(const JoinGroupRequest& request, const Origin& origin, StepInputs& inputs,
                                         const Context& context) {
    const auto refuse = [&](Code code) {
        return JoinGroupResponse{.error_code = code, .member_id = request.member_id};
    };
    Member client = member_of(request, origin);
    if (client.session_timeout < context.rules.session_min || client.session_timeout > context.rules.session_max)
        return refuse(Code::kInvalidSessionTimeout);
    MemberEntry* const old = client.instance ? holder_of(client.instance) : find(client.id);
    // The classic members need a common protocol for the time when they are alone again.
    const auto is_common = [&](const Protocol& protocol) {
        return std::ranges::all_of(entries_, [&](const auto& one) {
            return &one.second == old || !one.second.member.is_classic() ||
                   speaks(one.second.member.client, protocol.name);
        });
    };
    if (is_share() || request.protocol_type != kConsumerType || client.protocols.size() > kProtocolsMax ||
        std::ranges::none_of(client.protocols, is_common))
        return refuse(Code::kInconsistentGroupProtocol);
    const auto subscription = decode_consumer_data<Subscription>(client.protocols.front().metadata);
    if (!subscription) return refuse(Code::kInconsistentGroupProtocol);
    if (client.id.empty()) {
        client.id = new_member_id(client.instance.value_or(client.client_id), context.random);
        if (!client.instance && origin.version >= kFirstWithRequiredId)
            return {.error_code = Code::kMemberIdRequired, .member_id = client.id};
    } else if (client.instance || old != nullptr || !subscription->owned_partitions.empty()) {
        // An unknown id counts as one that was just given out. But a member that has expired must learn of its loss.
        if (const Code code = check(client.id, client.instance); code != Code::kNone) return refuse(code);
        if (!old->member.is_classic()) return refuse(Code::kUnknownMemberId);
    }
    AssignedMember member = old != nullptr ? old->member : AssignedMember{};
    member.client = client;
    member.is_away = false;
    member.assignor.clear();
    member.subscription = subscription_of(*subscription);
    if (!inputs.may_store()) return {};
    if (const Code code = update(old, std::move(member), inputs, context); code != Code::kNone || inputs.has_need())
        return refuse(code);
    MemberEntry& entry = entries_.at(client.id);
    if (entry.member.revoking.empty()) entry.deadline = Time::max();
    const Report report = keys_of(subscription->owned_partitions, by_name(topics_));
    if (can_advance(entry.member, report)) advance(entry, report, context.now);
    return {0, Code::kNone, entry.member.epoch, request.protocol_type, client.protocols.front().name, "", client.id};
}

Bytes ServerAssignment::classic_assignment(const MemberEntry& entry) const {
    ConsumerAssignment assignment{.user_data = Bytes{}};
    for (NamedAssignment named = with_names(partitions_of(entry)); auto& topic : named.topic_partitions)
        assignment.assigned_partitions.push_back({std::move(topic.topic_name), std::move(topic.partitions)});
    return encode_consumer_data(assignment, 0);
}

SyncGroupResponse ServerAssignment::sync(const SyncGroupRequest& request, Time now) {
    if (const Code code = check_classic({request.member_id, request.group_instance_id, request.generation_id});
        code != Code::kNone)
        return {0, code};
    MemberEntry& entry = entries_.at(request.member_id);
    const std::string protocol = request.protocol_name.value_or(entry.member.client.protocols.front().name);
    if (!speaks(entry.member.client, protocol)) return {0, Code::kInconsistentGroupProtocol};
    renew(entry, now);
    return {0, Code::kNone, std::string{kConsumerType}, protocol, classic_assignment(entry)};
}

Code ServerAssignment::heartbeat(const Claim& claim, StepInputs& inputs, const Context& context) {
    if (const Code code = check_classic(claim); code != Code::kNone) return code;
    MemberEntry* entry = find(claim.member);
    renew(*entry, context.now);
    // No member leads, so none watches for new partitions. A join reports the error.
    if (entry->stamp != inputs.stamp && update(entry, entry->member, inputs, context) != Code::kNone)
        return Code::kRebalanceInProgress;
    entry = find(claim.member);
    if (inputs.has_need() || (entry->member.revoking.empty() && !can_advance(entry->member, {}))) return Code::kNone;
    expect_revocation(*entry, context.now);
    return Code::kRebalanceInProgress;
}

// Tools remove members of both protocols in this way.
Code ServerAssignment::leave(const Claim& claim, const Context& context) {
    const MemberEntry* const holder = claim.member.empty() ? holder_of(claim.instance) : nullptr;
    const std::string id = holder != nullptr ? holder->member.client.id : claim.member;
    const Code code = is_share() ? Code::kUnknownMemberId : check(id, claim.instance);
    if (code != Code::kNone) return code;
    if (holder != nullptr) context.note_expulsion(holder->member.client, kRemovedReason);
    depart(entries_.at(id), false, context.now);
    return code;
}

bool ServerAssignment::inherit(const Membership& classic, const SubscribedTopics& topics, const Context& context) {
    Change whole;
    classic.save(whole);
    const std::string& protocol = classic.head().protocol;
    // librdkafka repeats a member's own data in its assignment, where these assignors ignore it.
    const bool ignores_data = protocol == "range" || protocol == "roundrobin" || protocol == "cooperative-sticky";
    topics_ = topics;
    const TopicsByName named = by_name(topics);
    std::map<PartitionKey, std::string> reported;
    for (Member& client : whole.members) {
        const Bytes share = std::exchange(client.assignment, {});
        const auto subscription = decode_consumer_data<Subscription>(client.protocols.front().metadata);
        const auto assignment = share.empty() ? ConsumerAssignment{} : decode_consumer_data<ConsumerAssignment>(share);
        if (!subscription || !assignment || (!ignores_data && !assignment->user_data.value_or(Bytes{}).empty()))
            return false;
        AssignedMember& member = entries_[client.id].member;
        member = {.client = client, .epoch = head_.epoch, .subscription = subscription_of(*subscription)};
        for (const std::string& name : member.subscription.names) {
            if (const auto topic = named.find(name); topic != named.end())
                member.topics.push_back(topic->second->first);
        }
        std::ranges::sort(member.topics);
        for (const PartitionKey& partition : keys_of(assignment->assigned_partitions, named)) {
            member.target.push_back(partition);
            member.owned.emplace(partition, head_.epoch);
        }
        for (const PartitionKey& partition : keys_of(subscription->owned_partitions, named))
            reported[partition] = client.id;
    }
    if (!index()) return false;
    // Between the two rounds of a cooperative rebalance, a partition that is assigned to nobody is still being read.
    for (const auto& [partition, id] : reported) {
        if (!is_held(partition) && !MR_MUTANT("assignment.conversion_frees_revoked"))
            entries_.at(id).member.revoking.emplace(partition, head_.epoch);
    }
    raise_epoch();
    resume(context);
    return true;
}

// A member with another epoch than the generation would lose its partitions without a last commit.
std::optional<Membership> ServerAssignment::to_classic(const Context& context) const {
    const std::int32_t epoch = entries_.empty() ? head_.epoch : entries_.begin()->second.member.epoch;
    const auto fits = [epoch](const auto& one) {
        return one.second.member.is_classic() && one.second.member.epoch == epoch;
    };
    if (head_.type != GroupType::kConsumer || !std::ranges::all_of(entries_, fits)) return std::nullopt;
    Change change{.head = Head{entries_.empty() ? Phase::kEmpty : Phase::kJoining, epoch, std::string{kConsumerType},
                               "", "", head_.empty_since}};
    for (const auto& [id, entry] : entries_) change.members.push_back(entry.member.client);
    Membership classic;
    classic.apply(change);
    classic.resume(context);
    return classic;
}

std::vector<DescribeGroupsResponse::Member> ServerAssignment::describe_as_classic() const {
    std::vector<DescribeGroupsResponse::Member> members;
    for (const auto& [id, entry] : entries_) {
        const Member& client = entry.member.client;
        members.push_back({id, client.instance, client.client_id, client.host,
                           encode_consumer_data(Subscription{entry.member.subscription.names, Bytes{}}, 0),
                           classic_assignment(entry)});
    }
    return members;
}

}  // namespace millrace::kafka::groups
