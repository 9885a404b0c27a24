// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/groups/membership.h"

#include <algorithm>
#include <array>
#include <utility>

#include "common/kafka/messages/codec.h"
#include "common/runtime/mutant.h"

namespace millrace::kafka::groups {
namespace {

constexpr Version kFirstWithSkipAssignment = 9;
// With a shorter time, no member could ever finish a rebalance.
constexpr Time kRebalanceTimeoutMin = std::chrono::seconds{1};
constexpr std::size_t kNameBytesMax = 255;
constexpr std::size_t kInvitationWeight = 128 + kNameBytesMax;

const Protocol* find_protocol(const Member& member, const std::string& name) {
    const auto found = std::ranges::find(member.protocols, name, &Protocol::name);
    return found == member.protocols.end() ? nullptr : &*found;
}

std::optional<std::set<std::string>> topics_of(const Member& member) {
    std::set<std::string> topics;
    for (const Protocol& protocol : member.protocols) {
        const Result<Subscription> subscription = decode_consumer_data<Subscription>(protocol.metadata);
        if (!subscription) return std::nullopt;
        topics.insert(subscription->topics.begin(), subscription->topics.end());
    }
    return topics;
}

bool grows_beyond(std::size_t before, std::size_t after, std::size_t room) {
    return after > before && after - before > room;
}

}  // namespace

std::string_view to_string(Phase phase) {
    constexpr std::array<std::string_view, 4> kNames{"Empty", "PreparingRebalance", "CompletingRebalance", "Stable"};
    return kNames.at(static_cast<std::size_t>(phase));
}

// A name is never cut, because a client would not repeat half a character.
std::string new_member_id(const std::string& name, Random& random) {
    std::array<std::byte, 16> nonce{};
    random.fill(nonce);
    std::string text = to_hex(nonce);
    for (const std::size_t place : {20, 16, 12, 8, 0}) text.insert(place, "-");
    return (name.size() <= kNameBytesMax ? name : "member") + text;
}

Member member_of(const JoinGroupRequest& request, const Origin& origin) {
    const Time session{request.session_timeout_ms};
    Member member{request.member_id, request.group_instance_id,
                  origin.client_id,  origin.host,
                  session,           request.rebalance_timeout_ms < 0 ? session : Time{request.rebalance_timeout_ms}};
    for (const auto& one : request.protocols) member.protocols.push_back({one.name, one.metadata});
    return member;
}

Code Membership::check(const std::string& member, const std::optional<std::string>& instance) const {
    if (instance) {
        const auto holder = instances_.find(*instance);
        if (holder == instances_.end()) return Code::kUnknownMemberId;
        if (holder->second != member) return Code::kFencedInstanceId;
    }
    return entries_.contains(member) ? Code::kNone : Code::kUnknownMemberId;
}

Code Membership::check(const Claim& claim) const {
    if (const Code code = check(claim.member, claim.instance); code != Code::kNone) return code;
    if (MR_MUTANT("groups.ignore_generation")) return Code::kNone;
    return claim.generation == head_.generation ? Code::kNone : Code::kIllegalGeneration;
}

bool Membership::all_support(const std::string& protocol, const std::string& except) const {
    return std::ranges::all_of(
        entries_, [&](const auto& one) { return one.first == except || find_protocol(one.second.member, protocol); });
}

bool Membership::accepts(const std::string& type, const Member& member, const std::string& replaced) const {
    if (type.empty() || type.size() > kNameBytesMax || member.protocols.size() > kProtocolsMax) return false;
    if (!entries_.empty() && type != head_.protocol_type) return false;
    return std::ranges::all_of(member.protocols,
                               [](const Protocol& one) { return one.name.size() <= kNameBytesMax; }) &&
           std::ranges::any_of(member.protocols, [&](const Protocol& one) { return all_support(one.name, replaced); });
}

// Each member votes for its favourite among the common protocols. The leader's order breaks a tie.
std::string Membership::choose_protocol() const {
    const std::vector<Protocol>& candidates = entries_.at(head_.leader).member.protocols;
    std::map<std::string, std::size_t> votes;
    for (const Protocol& one : candidates) {
        if (all_support(one.name, "")) votes[one.name] = 0;
    }
    for (const auto& [id, entry] : entries_) {
        const auto favourite =
            std::ranges::find_if(entry.member.protocols, [&](const Protocol& one) { return votes.contains(one.name); });
        ++votes[favourite->name];
    }
    return std::ranges::max_element(candidates, {}, [&](const Protocol& one) { return votes[one.name]; })->name;
}

Time Membership::longest_rebalance() const {
    Time longest = kRebalanceTimeoutMin;
    for (const auto& [id, entry] : entries_) longest = std::max(longest, entry.member.rebalance_timeout);
    return longest;
}

void Membership::join(const JoinGroupRequest& request, const Origin& origin, const Context& context) {
    Member member = member_of(request, origin);
    const Time session = member.session_timeout;
    const auto holder = member.instance ? instances_.find(*member.instance) : instances_.end();
    const bool is_invited = !member.instance && invited_.contains(member.id);

    Code code = member.id.empty() || is_invited ? Code::kNone : check(member.id, member.instance);
    if (session < context.rules.session_min || session > context.rules.session_max) code = Code::kInvalidSessionTimeout;
    if (code == Code::kNone &&
        !accepts(request.protocol_type, member, holder == instances_.end() ? member.id : holder->second))
        code = Code::kInconsistentGroupProtocol;
    if (code == Code::kNone) {
        if (!member.id.empty() && !is_invited)
            code = rejoin(std::move(member), origin.ticket, context);
        else if (holder != instances_.end())
            code = replace_static(std::move(member), origin, context);
        else
            code = admit(std::move(member), request.protocol_type, origin, context);
    }
    if (Ticket ticket = origin.ticket; code != Code::kNone) fail_join(ticket, code, request.member_id);
}

Code Membership::admit(Member member, const std::string& type, const Origin& origin, const Context& context) {
    const bool is_invited = !member.id.empty();
    if (!is_invited) member.id = new_member_id(member.instance.value_or(member.client_id), context.random);
    if (weight_of(member) > context.room ||
        (!is_invited && entries_.size() + invited_.size() >= context.rules.members_max))
        return Code::kGroupMaxSizeReached;
    if (is_invited) {
        invited_.erase(member.id);
        weight_ -= kInvitationWeight;
    } else if (!member.instance && origin.version >= kFirstWithRequiredId) {
        // The client learns its id before it waits, so a retry adds no second member.
        due_ = std::min(due_, invited_[member.id] = context.now + member.session_timeout);
        weight_ += kInvitationWeight;
        Ticket ticket = origin.ticket;
        fail_join(ticket, Code::kMemberIdRequired, member.id);
        return Code::kNone;
    }
    head_.protocol_type = type;
    if (entries_.empty()) head_.leader = member.id;
    put(std::move(member)).join = origin.ticket;
    if (head_.phase == Phase::kEmpty && context.rules.initial_delay > Time{0}) first_join_ = context.now;
    if (head_.phase != Phase::kStable || !MR_MUTANT("groups.join_without_rebalance")) begin_rebalance(context);
    if (first_join_)
        set_deadline(std::min(context.now + context.rules.initial_delay, *first_join_ + longest_rebalance()));
    return Code::kNone;
}

Code Membership::rejoin(Member member, Ticket ticket, const Context& context) {
    MemberEntry& entry = entries_.at(member.id);
    // A member that has missed its reply gets it again. But a leader joins a stable group to ask for a rebalance.
    const bool repeats = head_.phase == Phase::kSyncing || (head_.phase == Phase::kStable && member.id != head_.leader);
    if (repeats && member.protocols == entry.member.protocols) {
        renew(entry, context.now);
        replies_.push_back({ticket, join_reply(member.id)});
        return Code::kNone;
    }
    member.instance = entry.member.instance;
    member.assignment = entry.member.assignment;
    if (grows_beyond(weight_of(entry.member), weight_of(member), context.reserve)) return Code::kGroupMaxSizeReached;
    fail_join(entry.join, Code::kRebalanceInProgress, member.id);
    put(std::move(member)).join = ticket;
    begin_rebalance(context);
    return Code::kNone;
}

// A static member that starts again takes over its old share, and fences its predecessor.
Code Membership::replace_static(Member member, const Origin& origin, const Context& context) {
    const auto old = entries_.find(instances_.at(*member.instance));
    member.id = new_member_id(*member.instance, context.random);
    member.assignment = old->second.member.assignment;
    if (grows_beyond(weight_of(old->second.member), weight_of(member), context.reserve))
        return Code::kGroupMaxSizeReached;
    const bool reads_the_same =
        head_.protocol_type != kConsumerType || topics_of(member) == topics_of(old->second.member);
    const std::string old_leader = head_.leader;
    if (head_.leader == old->first) head_.leader = member.id;
    context.note_expulsion(old->second.member, kReplacedReason);
    remove(old, Code::kFencedInstanceId);
    MemberEntry& entry = put(std::move(member));
    if (head_.phase == Phase::kStable && reads_the_same && choose_protocol() == head_.protocol) {
        renew(entry, context.now);
        JoinGroupResponse reply = join_reply(entry.member.id);
        if (origin.version >= kFirstWithSkipAssignment) {
            // Only a member that knows that it leads watches for new partitions.
            reply.skip_assignment = entry.member.id == head_.leader;
        } else {
            // If the member knew that it leads, it would compute shares that a stable group ignores.
            reply.leader = old_leader;
            reply.members.clear();
        }
        replies_.push_back({origin.ticket, std::move(reply)});
        return Code::kNone;
    }
    entry.join = origin.ticket;
    begin_rebalance(context);
    return Code::kNone;
}

void Membership::sync(SyncGroupRequest request, Ticket ticket, const Context& context) {
    Code code = check({request.member_id, request.group_instance_id, request.generation_id});
    // A group that has just come back from server-side assignment has no protocol yet.
    if (code == Code::kNone && head_.protocol.empty() && head_.phase == Phase::kJoining)
        code = Code::kRebalanceInProgress;
    if (code == Code::kNone && (request.protocol_type.value_or(head_.protocol_type) != head_.protocol_type ||
                                request.protocol_name.value_or(head_.protocol) != head_.protocol))
        code = Code::kInconsistentGroupProtocol;
    if (code == Code::kNone && head_.phase == Phase::kJoining) code = Code::kRebalanceInProgress;
    if (code != Code::kNone) return fail_sync(ticket, code);

    MemberEntry& entry = entries_.at(request.member_id);
    fail_sync(entry.sync, Code::kRebalanceInProgress);
    entry.sync = ticket;
    entry.owes_sync = false;
    const bool leads = request.member_id == head_.leader;
    if (head_.phase == Phase::kStable || (!leads && MR_MUTANT("groups.sync_before_leader")))
        answer_sync(entry, context.now);
    else if (leads)
        assign(std::move(request.assignments), entry, context);
}

void Membership::assign(std::vector<SyncGroupRequest::Assignment> assignments, MemberEntry& leader,
                        const Context& context) {
    std::map<std::string, Bytes> shares;
    for (auto& one : assignments) shares[one.member_id] = std::move(one.assignment);
    std::size_t before = 0;
    std::size_t after = 0;
    for (const auto& [id, entry] : entries_) {
        before += entry.member.assignment.size();
        after += shares[id].size();
    }
    if (grows_beyond(before, after, context.reserve)) {
        // Kafka gives this code for shares that it cannot store.
        fail_sync(leader.sync, Code::kUnknownServerError);
        renew(leader, context.now);
        return begin_rebalance(context);
    }
    weight_ = weight_ - before + after;
    head_.phase = Phase::kStable;
    for (auto& [id, entry] : entries_) {
        if (entry.member.assignment != shares[id] && !MR_MUTANT("groups.shares_not_stored")) changed_.insert(id);
        entry.member.assignment = std::move(shares[id]);
        if (entry.sync != 0) answer_sync(entry, context.now);
    }
}

Code Membership::heartbeat(const Claim& claim, Time now) {
    if (const Code code = check(claim); code != Code::kNone) return code;
    if (!MR_MUTANT("groups.heartbeat_renews_nothing")) renew(entries_.at(claim.member), now);
    return head_.phase == Phase::kJoining ? Code::kRebalanceInProgress : Code::kNone;
}

Code Membership::allow_commit(const Claim& claim, Time now) {
    if (claim.generation < 0 && head_.phase == Phase::kEmpty) return Code::kNone;
    if (const Code code = check(claim); code != Code::kNone) return code;
    // The member has the new generation, but does not know its share yet.
    if (head_.phase == Phase::kSyncing) return Code::kRebalanceInProgress;
    renew(entries_.at(claim.member), now);
    return Code::kNone;
}

Code Membership::allow_pending(const Claim& claim) const {
    const bool names_nobody = claim.generation < 0 && claim.member.empty() && !claim.instance;
    return names_nobody || (claim.generation < 0 && head_.phase == Phase::kEmpty) ? Code::kNone : check(claim);
}

Code Membership::leave(const Claim& claim, const Context& context) {
    if (invited_.erase(claim.member) > 0) {
        weight_ -= kInvitationWeight;
        try_to_end_joins(context);
        return Code::kNone;
    }
    const auto holder = claim.member.empty() && claim.instance ? instances_.find(*claim.instance) : instances_.end();
    const std::string id = holder == instances_.end() ? claim.member : holder->second;
    if (const Code code = check(id, claim.instance); code != Code::kNone) return code;
    if (holder != instances_.end()) context.note_expulsion(entries_.at(id).member, kRemovedReason);
    remove(entries_.find(id), Code::kUnknownMemberId);
    begin_rebalance(context);
    return Code::kNone;
}

void Membership::tick(const Context& context) {
    const Time now = context.now;
    if (now < due_) return;
    weight_ -= kInvitationWeight * std::erase_if(invited_, [now](const auto& one) { return one.second <= now; });
    const bool is_late = deadline_ <= now;
    const std::size_t before = entries_.size();
    for (auto next = entries_.begin(); next != entries_.end();) {
        const auto one = next++;
        const MemberEntry& entry = one->second;
        if (entry.join != 0 || entry.sync != 0) continue;
        // A static member may miss a rebalance, and keeps its place until its session ends.
        const bool lags = head_.phase == Phase::kJoining ? !entry.member.instance : entry.owes_sync;
        if (entry.expires > now && !(is_late && lags)) continue;
        context.note_expulsion(entry.member, entry.expires <= now
                                                 ? kSilentReason
                                                 : "it has not finished a rebalance within its max.poll.interval.ms");
        remove(one, Code::kUnknownMemberId);
    }
    if (is_late) deadline_ = Time::max();
    if (head_.phase == Phase::kJoining && is_late)
        end_joins(context);
    else if (entries_.size() < before &&
             !(MR_MUTANT("groups.expiry_without_rebalance") && entries_.contains(head_.leader)))
        begin_rebalance(context);
    else
        try_to_end_joins(context);

    due_ = deadline_;
    for (const auto& [id, expires] : invited_) due_ = std::min(due_, expires);
    for (const auto& [id, entry] : entries_) {
        if (entry.join == 0 && entry.sync == 0) due_ = std::min(due_, entry.expires);
    }
}

Membership::MemberEntry& Membership::put(Member member) {
    const auto [place, is_new] = entries_.try_emplace(member.id);
    MemberEntry& entry = place->second;
    if (!is_new && entry.member == member) return entry;
    weight_ += weight_of(member) - (is_new ? 0 : weight_of(entry.member));
    if (member.instance) instances_[*member.instance] = member.id;
    changed_.insert(member.id);
    entry.member = std::move(member);
    return entry;
}

void Membership::remove(MemberEntries::iterator entry, Code code) {
    const Member& member = entry->second.member;
    fail_join(entry->second.join, code, member.id);
    fail_sync(entry->second.sync, code);
    weight_ -= weight_of(member);
    if (member.instance) instances_.erase(*member.instance);
    changed_.insert(member.id);
    entries_.erase(entry);
}

void Membership::renew(MemberEntry& entry, Time now) {
    entry.expires = now + entry.member.session_timeout;
    due_ = std::min(due_, entry.expires);
}

void Membership::set_deadline(Time when) {
    deadline_ = when;
    due_ = std::min(due_, when);
}

void Membership::begin_rebalance(const Context& context) {
    if (std::exchange(head_.phase, Phase::kJoining) != Phase::kJoining) {
        for (auto& [id, entry] : entries_) {
            if (entry.sync != 0) renew(entry, context.now);
            fail_sync(entry.sync, Code::kRebalanceInProgress);
        }
        set_deadline(context.now + longest_rebalance());
    }
    try_to_end_joins(context);
}

void Membership::try_to_end_joins(const Context& context) {
    if (head_.phase != Phase::kJoining || !invited_.empty() || (first_join_ && !entries_.empty())) return;
    if (std::ranges::all_of(entries_, [](const auto& one) { return one.second.join != 0; }) ||
        MR_MUTANT("groups.generation_without_all"))
        end_joins(context);
}

void Membership::end_joins(const Context& context) {
    first_join_.reset();
    set_deadline(entries_.empty() ? Time::max() : context.now + longest_rebalance());
    const auto joined = std::ranges::find_if(entries_, [](const auto& one) { return one.second.join != 0; });
    if (joined == entries_.end() && !entries_.empty()) return;
    head_.generation = head_.generation == INT32_MAX ? 1 : head_.generation + 1;
    if (entries_.empty()) {
        head_ = {Phase::kEmpty, head_.generation, head_.protocol_type, "", "", context.now};
        return;
    }
    if (const auto leader = entries_.find(head_.leader); leader == entries_.end() || leader->second.join == 0)
        head_.leader = joined->first;
    head_.phase = Phase::kSyncing;
    head_.protocol = choose_protocol();
    for (auto& [id, entry] : entries_) {
        entry.owes_sync = true;
        if (entry.join == 0) continue;
        renew(entry, context.now);
        replies_.push_back({std::exchange(entry.join, 0), join_reply(id)});
    }
}

void Membership::fail_join(Ticket& ticket, Code code, const std::string& member) {
    if (ticket != 0)
        replies_.push_back({std::exchange(ticket, 0), JoinGroupResponse{.error_code = code, .member_id = member}});
}

void Membership::fail_sync(Ticket& ticket, Code code) {
    if (ticket != 0) replies_.push_back({std::exchange(ticket, 0), SyncGroupResponse{.error_code = code}});
}

JoinGroupResponse Membership::join_reply(const std::string& member) const {
    JoinGroupResponse reply{0,     Code::kNone, head_.generation, head_.protocol_type, head_.protocol, head_.leader,
                            member};
    if (member != head_.leader) return reply;
    for (const auto& [id, entry] : entries_)
        reply.members.push_back({id, entry.member.instance, find_protocol(entry.member, head_.protocol)->metadata});
    return reply;
}

void Membership::answer_sync(MemberEntry& entry, Time now) {
    renew(entry, now);
    replies_.push_back({std::exchange(entry.sync, 0), SyncGroupResponse{0, Code::kNone, head_.protocol_type,
                                                                        head_.protocol, entry.member.assignment}});
}

DescribeGroupsResponse::Group Membership::describe() const {
    const bool is_stable = head_.phase == Phase::kStable;
    DescribeGroupsResponse::Group group{.group_state = std::string{to_string(head_.phase)},
                                        .protocol_type = head_.protocol_type,
                                        .protocol_data = is_stable ? head_.protocol : ""};
    for (const auto& [id, entry] : entries_) {
        const Member& member = entry.member;
        group.members.push_back({id, member.instance, member.client_id, member.host});
        if (!is_stable) continue;
        group.members.back().member_metadata = find_protocol(member, head_.protocol)->metadata;
        group.members.back().member_assignment = member.assignment;
    }
    return group;
}

std::optional<std::set<std::string>> Membership::subscriptions() const {
    std::set<std::string> all;
    for (const auto& [id, entry] : entries_) {
        auto topics = head_.protocol_type == kConsumerType ? topics_of(entry.member) : std::nullopt;
        if (!topics) return std::nullopt;
        all.merge(*topics);
    }
    return all;
}

void Membership::take_change(Change& change) {
    if (head_ != stored_head_ && (head_.phase != Phase::kSyncing || !MR_MUTANT("groups.generation_not_stored")))
        change.head = stored_head_ = head_;
    for (const std::string& id : std::exchange(changed_, {})) {
        if (const auto entry = entries_.find(id); entry != entries_.end())
            change.members.push_back(entry->second.member);
        else
            change.removed_members.push_back(id);
    }
}

void Membership::save(Change& change) const {
    change.head = head_;
    for (const auto& [id, entry] : entries_) change.members.push_back(entry.member);
}

void Membership::apply(Change& change) {
    if (change.head) stored_head_ = head_ = std::move(*change.head);
    for (const std::string& id : change.removed_members) {
        if (const auto entry = entries_.find(id); entry != entries_.end()) remove(entry, Code::kNone);
    }
    for (Member& member : change.members) put(std::move(member));
    changed_.clear();
}

void Membership::resume(const Context& context) {
    const auto is_common = [this](const Protocol& one) { return all_support(one.name, ""); };
    const auto is_indexed = [this](const auto& one) {
        const auto entry = entries_.find(one.second);
        return entry != entries_.end() && entry->second.member.instance == one.first;
    };
    bool is_whole = std::ranges::all_of(instances_, is_indexed);
    if (head_.phase == Phase::kEmpty)
        is_whole = is_whole && entries_.empty();
    else if (head_.phase != Phase::kJoining)
        is_whole = is_whole && entries_.contains(head_.leader) && all_support(head_.protocol, "");
    else if (!entries_.empty())
        is_whole = is_whole && std::ranges::any_of(entries_.begin()->second.member.protocols, is_common);
    if (!is_whole) {
        // A recovery has kept only a part of the changes. The members join again.
        for (const auto& [id, entry] : entries_) context.note_expulsion(entry.member, kRecoveredReason);
        while (!entries_.empty()) remove(entries_.begin(), Code::kNone);
        instances_.clear();
        head_.phase = Phase::kJoining;
    }
    for (auto& [id, entry] : entries_) {
        renew(entry, MR_MUTANT("groups.sessions_not_renewed") ? Time{0} : context.now);
        entry.owes_sync = head_.phase == Phase::kSyncing;
    }
    if (head_.phase != Phase::kEmpty) set_deadline(context.now + longest_rebalance());
    try_to_end_joins(context);
}

}  // namespace millrace::kafka::groups
