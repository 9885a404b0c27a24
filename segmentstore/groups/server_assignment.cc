// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/groups/server_assignment.h"

#include <algorithm>
#include <array>
#include <tuple>
#include <utility>

#include "common/runtime/mutant.h"
#include "segmentstore/groups/topic_ids.h"

namespace millrace::kafka::groups {
namespace {

// The interval of a member that waits for partitions.
constexpr Time kEagerHeartbeat{200};

// The topics pay for the member's partitions, because no request could be refused when a target grows.
std::size_t entry_weight(const AssignedMember& member) {
    std::size_t weight = 256 + weight_of(member.client) + member.rack.size() + member.assignor.size() +
                         member.subscription.pattern.size() + 40 * member.topics.size();
    for (const std::string& name : member.subscription.names) weight += 48 + name.size();
    return weight;
}

AssignedMember with_beat(AssignedMember member, const Beat& beat, const Origin& origin) {
    if (beat.member_epoch == kJoinEpoch) {
        member = {.client = {beat.member_id, beat.instance_id, origin.client_id, origin.host},
                  .epoch = member.epoch,
                  .topics = member.topics,
                  .target = member.target,
                  .owned = member.owned,
                  .revoking = member.revoking};
    }
    if (beat.rebalance_timeout_ms >= 0) member.client.rebalance_timeout = Time{beat.rebalance_timeout_ms};
    member.rack = beat.rack_id.value_or(member.rack);
    member.assignor = beat.server_assignor.value_or(member.assignor);
    member.subscription.pattern = beat.subscribed_topic_regex.value_or(member.subscription.pattern);
    if (const auto& names = beat.subscribed_topic_names) {
        const std::set<std::string> sorted{names->begin(), names->end()};
        member.subscription.names = {sorted.begin(), sorted.end()};
    }
    return member;
}

std::optional<std::set<PartitionKey>> report_of(const Beat& beat) {
    if (beat.member_epoch == kJoinEpoch) return std::set<PartitionKey>{};
    if (!beat.topic_partitions) return std::nullopt;
    std::set<PartitionKey> report;
    for (const PartitionsById& topic : *beat.topic_partitions) {
        for (const std::int32_t index : topic.partitions) report.insert({from_topic_id(topic.topic_id), index});
    }
    return report;
}

// The epoch at which the member got the partition.
std::optional<std::int32_t> held_since(const AssignedMember& member, PartitionKey partition) {
    for (const OwnedPartitions* const held : {&member.owned, &member.revoking}) {
        if (const auto found = held->find(partition); found != held->end()) return found->second;
    }
    return std::nullopt;
}

}  // namespace

std::string_view to_string(GroupType type) {
    return std::array{"classic", "consumer", "share"}.at(static_cast<std::size_t>(type));
}

ServerAssignment::ServerAssignment(GroupType type, std::int32_t epoch, const Context& context)
    : head_{type, context.random.next() | 1, epoch, epoch, 0, context.now} {}

ServerAssignment::MemberEntry* ServerAssignment::find(const std::string& id) {
    const auto found = entries_.find(id);
    return found == entries_.end() ? nullptr : &found->second;
}

ServerAssignment::MemberEntry* ServerAssignment::holder_of(const std::optional<std::string>& instance) {
    const auto found = instance ? instances_.find(*instance) : instances_.end();
    return found == instances_.end() ? nullptr : find(found->second);
}

Code ServerAssignment::check(const std::string& id, const std::optional<std::string>& instance) const {
    if (instance && !instances_.contains(*instance)) return Code::kUnknownMemberId;
    if (instance && instances_.at(*instance) != id) return Code::kFencedInstanceId;
    return entries_.contains(id) ? Code::kNone : Code::kUnknownMemberId;
}

BeatReply ServerAssignment::heartbeat(const Beat& beat, const Origin& origin, StepInputs& inputs,
                                      const Context& context) {
    const Report report = report_of(beat);
    MemberEntry* old = find(beat.member_id);
    if (beat.member_epoch != kJoinEpoch) {
        if (const Code code = check(beat.member_id, beat.instance_id); code != Code::kNone) return {0, code};
        const AssignedMember& member = old->member;
        if (member.is_classic()) return {0, Code::kUnknownMemberId};
        if (beat.member_epoch < 0) {
            if (inputs.may_store())
                depart(*old, beat.member_epoch == kAwayEpoch && member.client.instance, context.now);
            return {.member_id = beat.member_id, .member_epoch = beat.member_epoch};
        }
        const auto holds = [&](PartitionKey one) { return held_since(member, one).has_value(); };
        // A heartbeat that its client has given up may run after the next one, and raise the epoch a second time.
        const bool is_recent = beat.member_epoch == member.previous_epoch ||
                               (member.previous_epoch != kJoinEpoch && beat.member_epoch > member.previous_epoch &&
                                beat.member_epoch < member.epoch);
        // A heartbeat without a list says that the member's partitions have not changed.
        const bool has_lost_reply =
            is_recent && (!report || std::ranges::all_of(*report, holds)) && !MR_MUTANT("assignment.lost_reply_fences");
        if (member.is_away || (beat.member_epoch != member.epoch && !has_lost_reply)) {
            context.note_expulsion(member.client, is_recent && !member.is_away
                                                      ? "it claims a partition that it has given up"
                                                      : "its heartbeat has an outdated epoch");
            return {0, Code::kFencedMemberEpoch};
        }
        renew(*old, context.now);
    } else if (MemberEntry* const holder = holder_of(beat.instance_id); holder != nullptr && holder != old) {
        // A classic static member never says that it leaves.
        const bool has_left = holder->member.is_away || holder->member.is_classic();
        if (old != nullptr || !has_left) return {0, Code::kUnreleasedInstanceId};
        old = holder;
    }
    // After most errors, a client sends its subscription again.
    const bool is_complete =
        beat.member_epoch == kJoinEpoch || beat.subscribed_topic_names || beat.subscribed_topic_regex;
    if (is_complete || old->stamp != inputs.stamp || beat.rebalance_timeout_ms >= 0 || beat.rack_id ||
        beat.server_assignor) {
        const Code code =
            update(old, with_beat(old != nullptr ? old->member : AssignedMember{}, beat, origin), inputs, context);
        if (code != Code::kNone || inputs.has_need()) return {0, code};
    }
    MemberEntry& entry = entries_.at(beat.member_id);
    AssignedMember& member = entry.member;
    if (can_advance(member, report)) {
        if (!inputs.may_store()) return {};
        advance(entry, report, context.now);
        if (member.epoch != beat.member_epoch) member.previous_epoch = beat.member_epoch;
    }
    const bool waits = member.owned.size() < member.target.size() ||
                       (head_.epoch != head_.target_epoch && member.owned.empty() && entry.slices.empty());
    const Time interval = waits ? std::min(kEagerHeartbeat, pace_.heartbeat) : pace_.heartbeat;
    BeatReply reply{0, Code::kNone, {}, beat.member_id, member.epoch, static_cast<std::int32_t>(interval.count())};
    // When a heartbeat times out, librdkafka connects again and sends nothing that shows the lost reply.
    const std::optional<std::int64_t> told_on = std::exchange(entry.told_on, origin.connection);
    const bool has_reconnected = told_on != origin.connection && !MR_MUTANT("assignment.reconnect_goes_unnoticed");
    const bool repeats = (is_complete || member.epoch != beat.member_epoch || has_reconnected) &&
                         !MR_MUTANT("assignment.assignment_sent_once");
    if (told_on && !repeats) return reply;
    reply.assignment = BeatReply::Assignment{};
    for (NamedAssignment named = with_names(partitions_of(entry)); auto& topic : named.topic_partitions)
        reply.assignment->topic_partitions.push_back({topic.topic_id, std::move(topic.partitions)});
    return reply;
}

Code ServerAssignment::update(MemberEntry* old, AssignedMember member, StepInputs& inputs, const Context& context) {
    // A successor may have other permissions.
    const bool is_repeated =
        old != nullptr && old->member.subscription == member.subscription && old->member.client.id == member.client.id;
    const bool is_answered =
        inputs.subscription == member.subscription &&
        (inputs.lookup == StepInputs::Lookup::kDone || (inputs.lookup == StepInputs::Lookup::kFailed && is_repeated));
    if (!is_answered && (!is_repeated || old->stamp != inputs.stamp)) {
        inputs.need = StepInputs::Need::kTopics;
        inputs.subscription = std::move(member.subscription);
        inputs.is_repeated = is_repeated;
        return Code::kNone;
    }
    std::uint64_t stamp = old != nullptr ? old->stamp : 0;
    SubscribedTopics grown;
    std::size_t growth = 0;
    if (is_answered && inputs.lookup == StepInputs::Lookup::kDone) {
        stamp = inputs.stamp;
        member.topics.clear();
        for (const auto& [id, topic] : inputs.topics) {
            member.topics.push_back(id);
            // A topic never shrinks, but a lookup may be older than another member's.
            const auto known = topics_.find(id);
            if (known != topics_.end() && known->second.partitions >= topic.partitions) continue;
            growth += weight_of(grown[id] = topic) - (known != topics_.end() ? weight_of(known->second) : 0);
        }
    }
    const std::string id = member.client.id;
    if (old == nullptr || old->member != member || !grown.empty()) {
        if (!inputs.may_store()) return Code::kNone;
        const std::size_t added = entry_weight(member) + growth;
        if (old == nullptr ? added > context.room || entries_.size() >= context.rules.members_max
                           : added - std::min(added, entry_weight(old->member)) > context.reserve)
            return Code::kGroupMaxSizeReached;
        if (old == nullptr || !grown.empty() || old->member.topics != member.topics ||
            old->member.assignor != member.assignor)
            raise_epoch();
        for (const auto& [topic_id, topic] : grown) topics_[topic_id] = topic;
        are_topics_changed_ = are_topics_changed_ || !grown.empty();
        MemberEntry entry{std::move(member)};
        if (old != nullptr) {
            if (old->member.client.id != id && !old->member.is_away)
                context.note_expulsion(old->member.client, kReplacedReason);
            entry.slices = old->slices;
            entry.deadline = entry.member.revoking.empty() ? Time::max() : old->deadline;
            erase_entry(*old);
        }
        weight_ += added;
        if (entry.member.client.instance) instances_[*entry.member.client.instance] = id;
        changed_.insert(id);
        entries_.emplace(id, std::move(entry));
        assign_if_due(context.now);
    }
    entries_.at(id).stamp = stamp;
    renew(entries_.at(id), context.now);
    return Code::kNone;
}

void ServerAssignment::depart(MemberEntry& entry, bool comes_back, Time now) {
    if (comes_back) {
        entry.member.is_away = true;
        revoke(entry.member);
        release(entry);
        renew(entry, now);
    } else {
        remove(entry, now);
    }
    assign_if_due(now);
}

void ServerAssignment::remove(const MemberEntry& entry, Time now) {
    mark(entry.member.owned, false);
    mark(entry.member.revoking, false);
    erase_entry(entry);
    if (entries_.empty()) head_.empty_since = assign_at_ = now;
    raise_epoch();
}

void ServerAssignment::erase_entry(const MemberEntry& entry) {
    const Member& client = entry.member.client;
    weight_ -= entry_weight(entry.member);
    if (client.instance) instances_.erase(*client.instance);
    changed_.insert(client.id);
    entries_.erase(entries_.find(client.id));
}

void ServerAssignment::renew(MemberEntry& entry, Time now) {
    entry.expires = now + (entry.member.is_classic() ? entry.member.client.session_timeout : pace_.session);
    due_ = std::min(due_, entry.expires);
}

void ServerAssignment::expect_revocation(MemberEntry& entry, Time now) {
    entry.deadline = std::min(entry.deadline, now + std::max(entry.member.client.rebalance_timeout, pace_.heartbeat));
    due_ = std::min(due_, entry.deadline);
}

void ServerAssignment::tick(const Context& context) {
    if (context.now < due_) return;
    due_ = Time::max();
    for (auto next = entries_.begin(); next != entries_.end();) {
        const MemberEntry& entry = (next++)->second;
        if (const Time end = std::min(entry.expires, entry.deadline); end > context.now) {
            due_ = std::min(due_, end);
            continue;
        }
        context.note_expulsion(entry.member.client,
                               entry.expires <= context.now
                                   ? kSilentReason
                                   : "it has not given up its partitions within its max.poll.interval.ms");
        remove(entry, context.now);
    }
    assign_if_due(context.now);
}

void ServerAssignment::raise_epoch() {
    head_.epoch = head_.epoch == INT32_MAX ? 1 : head_.epoch + 1;
    is_head_changed_ = true;
}

std::int64_t ServerAssignment::next_reset(const Context& context) {
    is_head_changed_ = true;
    return head_.resets = std::max(head_.resets + 1, context.wall_ms);
}

void ServerAssignment::assign_if_due(Time now) {
    if (head_.target_epoch == head_.epoch) return;
    if (now < assign_at_) {
        due_ = std::min(due_, assign_at_);
        return;
    }
    assign_at_ = entries_.empty() ? now : now + pace_.assignment;
    head_.target_epoch = head_.epoch;
    is_head_changed_ = true;
    assign();
    std::set<std::uint64_t> read;
    for (const auto& [id, entry] : entries_) read.insert(entry.member.topics.begin(), entry.member.topics.end());
    std::erase_if(held_, [](const auto& one) { return std::ranges::count(one.second, true) == 0; });
    std::erase_if(topics_, [&](const auto& one) {
        if (read.contains(one.first) || held_.contains(one.first)) return false;
        weight_ -= weight_of(one.second);
        return are_topics_changed_ = true;
    });
}

void ServerAssignment::assign() {
    std::vector<const AssignedMember*> members;
    members.reserve(entries_.size());
    for (const auto& [id, entry] : entries_) members.push_back(&entry.member);
    // A static member keeps its range under a new id.
    std::ranges::sort(members, {},
                      [](const AssignedMember* one) { return std::tie(one->client.instance, one->client.id); });
    if (is_share()) {
        const auto slices = assign_slices(members, topics_);
        for (std::size_t place = 0; place < members.size(); ++place)
            entries_.at(members[place]->client.id).slices = slices[place];
        return;
    }
    const Targets targets = (assignor() == "range" ? assign_ranges : assign_uniform)(members, topics_);
    for (std::size_t place = 0; place < members.size(); ++place) {
        MemberEntry& entry = entries_.at(members[place]->client.id);
        if (entry.member.target == targets[place]) continue;
        entry.member.target = std::vector{targets[place]};  // without spare capacity
        changed_.insert(entry.member.client.id);
        if (!entry.member.is_away) continue;
        revoke(entry.member);
        release(entry);
    }
}

bool ServerAssignment::can_advance(const AssignedMember& member, const Report& report) const {
    if (!member.revoking.empty()) {
        if (!report) return MR_MUTANT("assignment.silence_releases");
        return std::ranges::none_of(member.revoking, [&](const auto& one) { return report->contains(one.first); });
    }
    return member.epoch != head_.target_epoch ||
           (member.owned.size() < member.target.size() &&
            !std::ranges::all_of(member.target, [this](PartitionKey one) { return is_held(one); }));
}

void ServerAssignment::advance(MemberEntry& entry, const Report& report, Time now) {
    AssignedMember& member = entry.member;
    entry.told_on.reset();
    entry.deadline = Time::max();
    if (!MR_MUTANT("assignment.progress_not_stored")) changed_.insert(member.client.id);
    // Partitions go to others only together with a new epoch, which fences the member's delayed commits.
    revoke(member);
    // A member that has never learned of these partitions would not report their end.
    if (!member.revoking.empty() && !can_advance(member, report)) return expect_revocation(entry, now);
    release(entry);
    member.epoch = head_.target_epoch;
    OwnedPartitions owned;
    owned.reserve(member.target.size());
    for (const PartitionKey& partition : member.target) {
        const std::optional<std::int32_t> since = held_since(member, partition);
        if (since || !is_held(partition)) owned.emplace_hint(owned.end(), partition, since.value_or(member.epoch));
    }
    member.owned = std::move(owned);
    mark(member.owned, true);
}

void ServerAssignment::revoke(AssignedMember& member) {
    for (const auto& one : std::exchange(member.owned, {}))
        (std::ranges::binary_search(member.target, one.first) ? member.owned : member.revoking).insert(one);
}

void ServerAssignment::release(MemberEntry& entry) {
    mark(std::exchange(entry.member.revoking, {}), false);
    entry.deadline = Time::max();
    changed_.insert(entry.member.client.id);
}

bool ServerAssignment::is_held(PartitionKey partition) const {
    const auto topic = held_.find(partition.topic_id);
    const auto index = static_cast<std::size_t>(partition.index);
    return topic != held_.end() && index < topic->second.size() && topic->second[index];
}

void ServerAssignment::mark(const OwnedPartitions& partitions, bool is_held) {
    for (const auto& [partition, epoch] : partitions) {
        std::vector<bool>& topic = held_[partition.topic_id];
        const auto index = static_cast<std::size_t>(partition.index);
        if (index >= topic.size()) topic.resize(index + 1);
        topic[index] = is_held;
    }
}

Code ServerAssignment::allow_commit(const Claim& claim, std::span<const PartitionKey> partitions) const {
    if (is_share()) return Code::kGroupIdNotFound;
    if (claim.generation < 0 && entries_.empty()) return Code::kNone;
    if (const Code code = check(claim.member, claim.instance); code != Code::kNone) return code;
    const AssignedMember& member = entries_.at(claim.member).member;
    // A commit may cross the heartbeat that raises the epoch. It is safe if nobody else has had the partition since.
    const auto has_kept = [&](PartitionKey one) {
        return held_since(member, one).value_or(INT32_MAX) <= claim.generation ||
               MR_MUTANT("assignment.any_old_epoch_commits");
    };
    if (!member.is_away && (claim.generation == member.epoch ||
                            (claim.generation < member.epoch && std::ranges::all_of(partitions, has_kept))))
        return Code::kNone;
    return member.is_classic() ? Code::kIllegalGeneration : Code::kStaleMemberEpoch;
}

std::size_t ServerAssignment::weight_of(const SubscribedTopic& topic) const {
    return 256 + topic.name.size() + (is_share() ? 0 : 48 * static_cast<std::size_t>(topic.partitions));
}

std::string_view ServerAssignment::state() const {
    if (entries_.empty()) return "Empty";
    if (is_share()) return "Stable";
    if (head_.epoch != head_.target_epoch) return "Assigning";
    const auto has_arrived = [this](const auto& one) {
        const AssignedMember& member = one.second.member;
        return member.epoch == head_.epoch && member.owned.size() == member.target.size();
    };
    return std::ranges::all_of(entries_, has_arrived) ? "Stable" : "Reconciling";
}

std::string_view ServerAssignment::assignor() const {
    if (is_share()) return "simple";
    const auto votes = [this](std::string_view name) {
        return std::ranges::count_if(entries_, [name](const auto& one) { return one.second.member.assignor == name; });
    };
    return votes("range") > votes("uniform") ? "range" : "uniform";
}

std::set<std::string> ServerAssignment::subscriptions() const {
    std::set<std::string> names;
    for (const auto& [id, entry] : entries_) {
        names.insert(entry.member.subscription.names.begin(), entry.member.subscription.names.end());
        for (const std::uint64_t topic : entry.member.topics) names.insert(topics_.at(topic).name);
    }
    return names;
}

std::vector<PartitionKey> ServerAssignment::partitions_of(const MemberEntry& entry) const {
    std::vector<PartitionKey> all;
    for (const auto& [partition, epoch] : entry.member.owned) all.push_back(partition);
    for (const Slice& slice : entry.slices) {
        const std::int32_t partitions = topics_.at(slice.topic_id).partitions;
        for (std::int32_t step = 0; step < slice.count; ++step)
            all.push_back({slice.topic_id, (slice.first + step) % partitions});
    }
    std::ranges::sort(all);
    return all;
}

NamedAssignment ServerAssignment::with_names(const std::vector<PartitionKey>& partitions) const {
    NamedAssignment named;
    for (std::optional<std::uint64_t> last; const auto& [id, index] : partitions) {
        if (std::exchange(last, id) != id) named.topic_partitions.push_back({to_topic_id(id), topics_.at(id).name});
        named.topic_partitions.back().partitions.push_back(index);
    }
    return named;
}

DescribedGroup<ConsumerGroupDescribeResponse::Member> ServerAssignment::describe() const {
    DescribedGroup<ConsumerGroupDescribeResponse::Member> group{.group_state = std::string{state()},
                                                                .group_epoch = head_.epoch,
                                                                .assignment_epoch = head_.target_epoch,
                                                                .assignor_name = std::string{assignor()}};
    for (const auto& [id, entry] : entries_) {
        const AssignedMember& one = entry.member;
        group.members.push_back({id, one.client.instance, one.rack.empty() ? NullableString{} : one.rack,
                                 one.is_away ? kAwayEpoch : one.epoch, one.client.client_id, one.client.host,
                                 one.subscription.names, one.subscription.pattern, with_names(partitions_of(entry)),
                                 with_names(one.target), static_cast<std::int8_t>(one.is_classic() ? 0 : 1)});
    }
    return group;
}

void ServerAssignment::take_change(Change& change) {
    if (std::exchange(is_head_changed_, false) || !changed_.empty()) change.server_assignment = head_;
    if (std::exchange(are_topics_changed_, false)) change.topics = topics_;
    for (const std::string& id : std::exchange(changed_, {})) {
        if (const MemberEntry* const entry = find(id))
            change.assigned_members.push_back(entry->member);
        else
            change.removed_members.push_back(id);
    }
}

void ServerAssignment::save(Change& change) const {
    if (head_.type == GroupType::kClassic) return;
    change.server_assignment = head_;
    change.topics = topics_;
    for (const auto& [id, entry] : entries_) change.assigned_members.push_back(entry.member);
}

void ServerAssignment::apply(Change& change) {
    head_ = change.server_assignment.value_or(head_);
    if (change.topics) topics_ = std::move(*change.topics);
    for (const std::string& id : change.removed_members) entries_.erase(id);
    for (AssignedMember& member : change.assigned_members) std::swap(entries_[member.client.id].member, member);
}

bool ServerAssignment::index() {
    instances_.clear();
    held_.clear();
    weight_ = 0;
    for (const auto& [id, topic] : topics_) weight_ += weight_of(topic);
    const auto exists = [this](PartitionKey one) {
        return !is_share() && topics_.contains(one.topic_id) && one.index < topics_.at(one.topic_id).partitions;
    };
    std::set<PartitionKey> targeted;
    for (const auto& [id, entry] : entries_) {
        const AssignedMember& member = entry.member;
        weight_ += entry_weight(member);
        if (member.client.instance && !instances_.emplace(*member.client.instance, id).second) return false;
        if (!std::ranges::all_of(member.topics, [this](std::uint64_t one) { return topics_.contains(one); }) ||
            !std::ranges::all_of(member.target,
                                 [&](PartitionKey one) { return exists(one) && targeted.insert(one).second; }))
            return false;
        for (const OwnedPartitions* const held : {&member.owned, &member.revoking}) {
            if (!std::ranges::all_of(*held, [&](const auto& one) { return exists(one.first) && !is_held(one.first); }))
                return false;
            if (held == &member.owned || !MR_MUTANT("assignment.failover_frees_revoked")) mark(*held, true);
        }
    }
    return true;
}

void ServerAssignment::resume(const Context& context) {
    if (!index()) {
        // A recovery has kept only a part of the changes. The members join again.
        for (const auto& [id, entry] : std::exchange(entries_, {})) {
            context.note_expulsion(entry.member.client, kRecoveredReason);
            changed_.insert(id);
        }
        (void)index();
        head_.empty_since = context.now;
        raise_epoch();
    }
    for (auto& [id, entry] : entries_) {
        renew(entry, context.now);
        if (!entry.member.revoking.empty()) expect_revocation(entry, context.now);
    }
    if (is_share()) assign();
    if (head_.epoch != head_.target_epoch) due_ = context.now;
}

}  // namespace millrace::kafka::groups
