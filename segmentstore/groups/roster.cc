// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/groups/roster.h"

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
std::size_t seat_weight(const RosterMember& member) {
    std::size_t weight = 256 + weight_of(member.client) + member.rack.size() + member.assignor.size() +
                         member.interest.pattern.size() + 40 * member.topics.size();
    for (const std::string& name : member.interest.names) weight += 48 + name.size();
    return weight;
}

RosterMember with_beat(RosterMember member, const Beat& beat, const Origin& origin) {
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
    member.interest.pattern = beat.subscribed_topic_regex.value_or(member.interest.pattern);
    if (const auto& names = beat.subscribed_topic_names) {
        const std::set<std::string> sorted{names->begin(), names->end()};
        member.interest.names = {sorted.begin(), sorted.end()};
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
std::optional<std::int32_t> held_since(const RosterMember& member, PartitionKey partition) {
    for (const Holdings* const held : {&member.owned, &member.revoking}) {
        if (const auto found = held->find(partition); found != held->end()) return found->second;
    }
    return std::nullopt;
}

}  // namespace

std::string_view to_string(GroupType type) {
    return std::array{"classic", "consumer", "share"}.at(static_cast<std::size_t>(type));
}

Roster::Roster(GroupType type, std::int32_t epoch, const Context& context)
    : head_{type, context.random.next() | 1, epoch, epoch, 0, context.now} {}

Roster::Seat* Roster::find(const std::string& id) {
    const auto found = seats_.find(id);
    return found == seats_.end() ? nullptr : &found->second;
}

Roster::Seat* Roster::holder_of(const std::optional<std::string>& instance) {
    const auto found = instance ? instances_.find(*instance) : instances_.end();
    return found == instances_.end() ? nullptr : find(found->second);
}

Code Roster::check(const std::string& id, const std::optional<std::string>& instance) const {
    if (instance && !instances_.contains(*instance)) return Code::kUnknownMemberId;
    if (instance && instances_.at(*instance) != id) return Code::kFencedInstanceId;
    return seats_.contains(id) ? Code::kNone : Code::kUnknownMemberId;
}

BeatReply Roster::heartbeat(const Beat& beat, const Origin& origin, Survey& survey, const Context& context) {
    const Report report = report_of(beat);
    Seat* old = find(beat.member_id);
    if (beat.member_epoch != kJoinEpoch) {
        if (const Code code = check(beat.member_id, beat.instance_id); code != Code::kNone) return {0, code};
        const RosterMember& member = old->member;
        if (member.is_classic()) return {0, Code::kUnknownMemberId};
        if (beat.member_epoch < 0) {
            if (survey.may_store())
                depart(*old, beat.member_epoch == kAwayEpoch && member.client.instance, context.now);
            return {.member_id = beat.member_id, .member_epoch = beat.member_epoch};
        }
        const auto holds = [&](PartitionKey one) { return held_since(member, one).has_value(); };
        const bool has_lost_reply = beat.member_epoch == member.previous_epoch &&
                                    (is_share() || (report && std::ranges::all_of(*report, holds))) &&
                                    !MR_MUTANT("rosters.lost_reply_fences");
        if (member.is_away || (beat.member_epoch != member.epoch && !has_lost_reply))
            return {0, Code::kFencedMemberEpoch};
        renew(*old, context.now);
    } else if (Seat* const holder = holder_of(beat.instance_id); holder != nullptr && holder != old) {
        // A classic static member never says that it leaves.
        const bool has_left = holder->member.is_away || holder->member.is_classic();
        if (old != nullptr || !has_left) return {0, Code::kUnreleasedInstanceId};
        old = holder;
    }
    // After any error, a client sends its subscription again.
    const bool is_complete =
        beat.member_epoch == kJoinEpoch || beat.subscribed_topic_names || beat.subscribed_topic_regex;
    if (is_complete || old->stamp != survey.stamp || beat.rebalance_timeout_ms >= 0 || beat.rack_id ||
        beat.server_assignor) {
        const Code code =
            update(old, with_beat(old != nullptr ? old->member : RosterMember{}, beat, origin), survey, context);
        if (code != Code::kNone || survey.has_need()) return {0, code};
    }
    Seat& seat = seats_.at(beat.member_id);
    RosterMember& member = seat.member;
    if (can_advance(member, report)) {
        if (!survey.may_store()) return {};
        advance(seat, report, context.now);
        if (member.epoch != beat.member_epoch) member.previous_epoch = beat.member_epoch;
    }
    const bool waits = member.owned.size() < member.target.size() ||
                       (head_.epoch != head_.target_epoch && member.owned.empty() && seat.slices.empty());
    const Time interval = waits ? std::min(kEagerHeartbeat, pace_.heartbeat) : pace_.heartbeat;
    BeatReply reply{0, Code::kNone, {}, beat.member_id, member.epoch, static_cast<std::int32_t>(interval.count())};
    const bool repeats =
        (is_complete || member.epoch != beat.member_epoch) && !MR_MUTANT("rosters.assignment_sent_once");
    if (std::exchange(seat.is_told, true) && !repeats) return reply;
    reply.assignment = BeatReply::Assignment{};
    for (NamedAssignment named = with_names(partitions_of(seat)); auto& topic : named.topic_partitions)
        reply.assignment->topic_partitions.push_back({topic.topic_id, std::move(topic.partitions)});
    return reply;
}

Code Roster::update(Seat* old, RosterMember member, Survey& survey, const Context& context) {
    // A successor may have other permissions.
    const bool is_repeated =
        old != nullptr && old->member.interest == member.interest && old->member.client.id == member.client.id;
    const bool is_answered =
        survey.interest == member.interest &&
        (survey.lookup == Survey::Lookup::kDone || (survey.lookup == Survey::Lookup::kFailed && is_repeated));
    if (!is_answered && (!is_repeated || old->stamp != survey.stamp)) {
        survey.need = Survey::Need::kTopics;
        survey.interest = std::move(member.interest);
        survey.is_repeated = is_repeated;
        return Code::kNone;
    }
    std::uint64_t stamp = old != nullptr ? old->stamp : 0;
    RosterTopics grown;
    std::size_t growth = 0;
    if (is_answered && survey.lookup == Survey::Lookup::kDone) {
        stamp = survey.stamp;
        member.topics.clear();
        for (const auto& [id, topic] : survey.topics) {
            member.topics.push_back(id);
            // A topic never shrinks, but a lookup may be older than another member's.
            const auto known = topics_.find(id);
            if (known != topics_.end() && known->second.partitions >= topic.partitions) continue;
            growth += weight_of(grown[id] = topic) - (known != topics_.end() ? weight_of(known->second) : 0);
        }
    }
    const std::string id = member.client.id;
    if (old == nullptr || old->member != member || !grown.empty()) {
        if (!survey.may_store()) return Code::kNone;
        const std::size_t added = seat_weight(member) + growth;
        if (old == nullptr ? added > context.room || seats_.size() >= kMembersMax
                           : added - std::min(added, seat_weight(old->member)) > context.reserve)
            return Code::kGroupMaxSizeReached;
        if (old == nullptr || !grown.empty() || old->member.topics != member.topics ||
            old->member.assignor != member.assignor)
            raise_epoch();
        for (const auto& [topic_id, topic] : grown) topics_[topic_id] = topic;
        are_topics_changed_ = are_topics_changed_ || !grown.empty();
        Seat seat{std::move(member)};
        if (old != nullptr) {
            seat.slices = old->slices;
            seat.deadline = seat.member.revoking.empty() ? Time::max() : old->deadline;
            unseat(*old);
        }
        weight_ += added;
        if (seat.member.client.instance) instances_[*seat.member.client.instance] = id;
        changed_.insert(id);
        seats_.emplace(id, std::move(seat));
        assign_if_due(context.now);
    }
    seats_.at(id).stamp = stamp;
    renew(seats_.at(id), context.now);
    return Code::kNone;
}

void Roster::depart(Seat& seat, bool comes_back, Time now) {
    if (comes_back) {
        seat.member.is_away = true;
        revoke(seat.member);
        release(seat);
        renew(seat, now);
    } else {
        remove(seat, now);
    }
    assign_if_due(now);
}

void Roster::remove(const Seat& seat, Time now) {
    mark(seat.member.owned, false);
    mark(seat.member.revoking, false);
    unseat(seat);
    if (seats_.empty()) head_.empty_since = assign_at_ = now;
    raise_epoch();
}

void Roster::unseat(const Seat& seat) {
    const Member& client = seat.member.client;
    weight_ -= seat_weight(seat.member);
    if (client.instance) instances_.erase(*client.instance);
    changed_.insert(client.id);
    seats_.erase(seats_.find(client.id));
}

void Roster::renew(Seat& seat, Time now) {
    seat.expires = now + (seat.member.is_classic() ? seat.member.client.session_timeout : pace_.session);
    due_ = std::min(due_, seat.expires);
}

void Roster::expect_revocation(Seat& seat, Time now) {
    seat.deadline = std::min(seat.deadline, now + std::max(seat.member.client.rebalance_timeout, pace_.heartbeat));
    due_ = std::min(due_, seat.deadline);
}

void Roster::tick(const Context& context) {
    if (context.now < due_) return;
    due_ = Time::max();
    for (auto next = seats_.begin(); next != seats_.end();) {
        const Seat& seat = (next++)->second;
        if (const Time end = std::min(seat.expires, seat.deadline); end > context.now)
            due_ = std::min(due_, end);
        else
            remove(seat, context.now);
    }
    assign_if_due(context.now);
}

void Roster::raise_epoch() {
    head_.epoch = head_.epoch == INT32_MAX ? 1 : head_.epoch + 1;
    is_head_changed_ = true;
}

std::int64_t Roster::next_reset(const Context& context) {
    is_head_changed_ = true;
    return head_.resets = std::max(head_.resets + 1, context.wall_ms);
}

void Roster::assign_if_due(Time now) {
    if (head_.target_epoch == head_.epoch) return;
    if (now < assign_at_) {
        due_ = std::min(due_, assign_at_);
        return;
    }
    assign_at_ = seats_.empty() ? now : now + pace_.assignment;
    head_.target_epoch = head_.epoch;
    is_head_changed_ = true;
    assign();
    std::set<std::uint64_t> read;
    for (const auto& [id, seat] : seats_) read.insert(seat.member.topics.begin(), seat.member.topics.end());
    std::erase_if(held_, [](const auto& one) { return std::ranges::count(one.second, true) == 0; });
    std::erase_if(topics_, [&](const auto& one) {
        if (read.contains(one.first) || held_.contains(one.first)) return false;
        weight_ -= weight_of(one.second);
        return are_topics_changed_ = true;
    });
}

void Roster::assign() {
    std::vector<const RosterMember*> members;
    members.reserve(seats_.size());
    for (const auto& [id, seat] : seats_) members.push_back(&seat.member);
    // A static member keeps its range under a new id.
    std::ranges::sort(members, {},
                      [](const RosterMember* one) { return std::tie(one->client.instance, one->client.id); });
    if (is_share()) {
        const auto slices = assign_slices(members, topics_);
        for (std::size_t place = 0; place < members.size(); ++place)
            seats_.at(members[place]->client.id).slices = slices[place];
        return;
    }
    const Targets targets = (assignor() == "range" ? assign_ranges : assign_uniform)(members, topics_);
    for (std::size_t place = 0; place < members.size(); ++place) {
        Seat& seat = seats_.at(members[place]->client.id);
        if (seat.member.target == targets[place]) continue;
        seat.member.target = std::vector{targets[place]};  // without spare capacity
        changed_.insert(seat.member.client.id);
        if (!seat.member.is_away) continue;
        revoke(seat.member);
        release(seat);
    }
}

bool Roster::can_advance(const RosterMember& member, const Report& report) const {
    if (!member.revoking.empty()) {
        if (!report) return MR_MUTANT("rosters.silence_releases");
        return std::ranges::none_of(member.revoking, [&](const auto& one) { return report->contains(one.first); });
    }
    return member.epoch != head_.target_epoch ||
           (member.owned.size() < member.target.size() &&
            !std::ranges::all_of(member.target, [this](PartitionKey one) { return is_held(one); }));
}

void Roster::advance(Seat& seat, const Report& report, Time now) {
    RosterMember& member = seat.member;
    seat.is_told = false;
    seat.deadline = Time::max();
    if (!MR_MUTANT("rosters.progress_not_stored")) changed_.insert(member.client.id);
    // Partitions go to others only together with a new epoch, which fences the member's delayed commits.
    revoke(member);
    // A member that has never learned of these partitions would not report their end.
    if (!member.revoking.empty() && !can_advance(member, report)) return expect_revocation(seat, now);
    release(seat);
    member.epoch = head_.target_epoch;
    Holdings owned;
    owned.reserve(member.target.size());
    for (const PartitionKey& partition : member.target) {
        const std::optional<std::int32_t> since = held_since(member, partition);
        if (since || !is_held(partition)) owned.emplace_hint(owned.end(), partition, since.value_or(member.epoch));
    }
    member.owned = std::move(owned);
    mark(member.owned, true);
}

void Roster::revoke(RosterMember& member) {
    for (const auto& one : std::exchange(member.owned, {}))
        (std::ranges::binary_search(member.target, one.first) ? member.owned : member.revoking).insert(one);
}

void Roster::release(Seat& seat) {
    mark(std::exchange(seat.member.revoking, {}), false);
    seat.deadline = Time::max();
    changed_.insert(seat.member.client.id);
}

bool Roster::is_held(PartitionKey partition) const {
    const auto topic = held_.find(partition.topic_id);
    const auto index = static_cast<std::size_t>(partition.index);
    return topic != held_.end() && index < topic->second.size() && topic->second[index];
}

void Roster::mark(const Holdings& holdings, bool is_held) {
    for (const auto& [partition, epoch] : holdings) {
        std::vector<bool>& topic = held_[partition.topic_id];
        const auto index = static_cast<std::size_t>(partition.index);
        if (index >= topic.size()) topic.resize(index + 1);
        topic[index] = is_held;
    }
}

Code Roster::allow_commit(const Claim& claim, std::span<const PartitionKey> partitions) const {
    if (is_share()) return Code::kGroupIdNotFound;
    if (claim.generation < 0 && seats_.empty()) return Code::kNone;
    if (const Code code = check(claim.member, claim.instance); code != Code::kNone) return code;
    const RosterMember& member = seats_.at(claim.member).member;
    // A commit may cross the heartbeat that raises the epoch. It is safe if nobody else has had the partition since.
    const auto has_kept = [&](PartitionKey one) {
        return held_since(member, one).value_or(INT32_MAX) <= claim.generation ||
               MR_MUTANT("rosters.any_old_epoch_commits");
    };
    if (!member.is_away && (claim.generation == member.epoch ||
                            (claim.generation < member.epoch && std::ranges::all_of(partitions, has_kept))))
        return Code::kNone;
    return member.is_classic() ? Code::kIllegalGeneration : Code::kStaleMemberEpoch;
}

std::size_t Roster::weight_of(const RosterTopic& topic) const {
    return 256 + topic.name.size() + (is_share() ? 0 : 48 * static_cast<std::size_t>(topic.partitions));
}

std::string_view Roster::state() const {
    if (seats_.empty()) return "Empty";
    if (is_share()) return "Stable";
    if (head_.epoch != head_.target_epoch) return "Assigning";
    const auto has_arrived = [this](const auto& one) {
        const RosterMember& member = one.second.member;
        return member.epoch == head_.epoch && member.owned.size() == member.target.size();
    };
    return std::ranges::all_of(seats_, has_arrived) ? "Stable" : "Reconciling";
}

std::string_view Roster::assignor() const {
    if (is_share()) return "simple";
    const auto votes = [this](std::string_view name) {
        return std::ranges::count_if(seats_, [name](const auto& one) { return one.second.member.assignor == name; });
    };
    return votes("range") > votes("uniform") ? "range" : "uniform";
}

std::set<std::string> Roster::subscriptions() const {
    std::set<std::string> names;
    for (const auto& [id, seat] : seats_) {
        names.insert(seat.member.interest.names.begin(), seat.member.interest.names.end());
        for (const std::uint64_t topic : seat.member.topics) names.insert(topics_.at(topic).name);
    }
    return names;
}

std::vector<PartitionKey> Roster::partitions_of(const Seat& seat) const {
    std::vector<PartitionKey> all;
    for (const auto& [partition, epoch] : seat.member.owned) all.push_back(partition);
    for (const Slice& slice : seat.slices) {
        const std::int32_t partitions = topics_.at(slice.topic_id).partitions;
        for (std::int32_t step = 0; step < slice.count; ++step)
            all.push_back({slice.topic_id, (slice.first + step) % partitions});
    }
    std::ranges::sort(all);
    return all;
}

NamedAssignment Roster::with_names(const std::vector<PartitionKey>& partitions) const {
    NamedAssignment named;
    for (std::optional<std::uint64_t> last; const auto& [id, index] : partitions) {
        if (std::exchange(last, id) != id) named.topic_partitions.push_back({to_topic_id(id), topics_.at(id).name});
        named.topic_partitions.back().partitions.push_back(index);
    }
    return named;
}

DescribedRoster<ConsumerGroupDescribeResponse::Member> Roster::describe() const {
    DescribedRoster<ConsumerGroupDescribeResponse::Member> group{.group_state = std::string{state()},
                                                                 .group_epoch = head_.epoch,
                                                                 .assignment_epoch = head_.target_epoch,
                                                                 .assignor_name = std::string{assignor()}};
    for (const auto& [id, seat] : seats_) {
        const RosterMember& one = seat.member;
        group.members.push_back({id, one.client.instance, one.rack.empty() ? NullableString{} : one.rack,
                                 one.is_away ? kAwayEpoch : one.epoch, one.client.client_id, one.client.host,
                                 one.interest.names, one.interest.pattern, with_names(partitions_of(seat)),
                                 with_names(one.target), static_cast<std::int8_t>(one.is_classic() ? 0 : 1)});
    }
    return group;
}

void Roster::take_change(Change& change) {
    if (std::exchange(is_head_changed_, false) || !changed_.empty()) change.roster = head_;
    if (std::exchange(are_topics_changed_, false)) change.topics = topics_;
    for (const std::string& id : std::exchange(changed_, {})) {
        if (const Seat* const seat = find(id))
            change.roster_members.push_back(seat->member);
        else
            change.removed_members.push_back(id);
    }
}

void Roster::save(Change& change) const {
    if (head_.type == GroupType::kClassic) return;
    change.roster = head_;
    change.topics = topics_;
    for (const auto& [id, seat] : seats_) change.roster_members.push_back(seat.member);
}

void Roster::apply(Change& change) {
    head_ = change.roster.value_or(head_);
    if (change.topics) topics_ = std::move(*change.topics);
    for (const std::string& id : change.removed_members) seats_.erase(id);
    for (RosterMember& member : change.roster_members) std::swap(seats_[member.client.id].member, member);
}

bool Roster::index() {
    instances_.clear();
    held_.clear();
    weight_ = 0;
    for (const auto& [id, topic] : topics_) weight_ += weight_of(topic);
    const auto exists = [this](PartitionKey one) {
        return !is_share() && topics_.contains(one.topic_id) && one.index < topics_.at(one.topic_id).partitions;
    };
    std::set<PartitionKey> targeted;
    for (const auto& [id, seat] : seats_) {
        const RosterMember& member = seat.member;
        weight_ += seat_weight(member);
        if (member.client.instance && !instances_.emplace(*member.client.instance, id).second) return false;
        if (!std::ranges::all_of(member.topics, [this](std::uint64_t one) { return topics_.contains(one); }) ||
            !std::ranges::all_of(member.target,
                                 [&](PartitionKey one) { return exists(one) && targeted.insert(one).second; }))
            return false;
        for (const Holdings* const held : {&member.owned, &member.revoking}) {
            if (!std::ranges::all_of(*held, [&](const auto& one) { return exists(one.first) && !is_held(one.first); }))
                return false;
            if (held == &member.owned || !MR_MUTANT("rosters.failover_frees_revoked")) mark(*held, true);
        }
    }
    return true;
}

void Roster::resume(const Context& context) {
    if (!index()) {
        // A recovery has kept only a part of the changes. The members join again.
        for (const auto& [id, seat] : std::exchange(seats_, {})) changed_.insert(id);
        (void)index();
        head_.empty_since = context.now;
        raise_epoch();
    }
    for (auto& [id, seat] : seats_) {
        renew(seat, context.now);
        if (!seat.member.revoking.empty()) expect_revocation(seat, context.now);
    }
    if (is_share()) assign();
    if (head_.epoch != head_.target_epoch) due_ = context.now;
}

}  // namespace millrace::kafka::groups
