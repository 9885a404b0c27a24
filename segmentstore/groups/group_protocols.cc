// SPDX-License-Identifier: Apache-2.0
//
// The part of a group that passes each request to the protocol in force, changes that protocol, and keeps the settings
// and the starts of a share group.
#include <algorithm>
#include <utility>

#include "segmentstore/groups/group.h"

namespace millrace::kafka::groups {
namespace {

std::size_t settings_weight(const GroupSettings& settings) {
    std::size_t weight = 0;
    for (const auto& [name, value] : settings) weight += 160 + name.size() + value.size();
    return weight;
}

// With this weight, the starts of the largest group fit into one message between nodes.
std::size_t starts_weight(const TopicStarts& topic) {
    return 4 * weight_of_topic(topic.name) + 128 * topic.partitions.size();
}

bool has_topic(const auto& topics, const std::string& name) {
    return std::ranges::any_of(topics, [&](const auto& one) { return one.second.name == name; });
}

}  // namespace

Head Group::head() const {
    if (type() == GroupType::kClassic) return members_.head();
    return {size() == 0 ? Phase::kEmpty : Phase::kStable,
            server_assignment_.head().epoch,
            std::string{to_string(type())},
            size() == 0 ? "" : std::string{server_assignment_.assignor()},
            "",
            server_assignment_.head().empty_since};
}

std::string_view Group::state() const {
    return type() == GroupType::kClassic ? to_string(members_.head().phase) : server_assignment_.state();
}

DescribeGroupsResponse::Group Group::describe() const {
    if (type() == GroupType::kClassic) return members_.describe();
    const Head shown = head();
    const Phase phase = size() == 0 || state() == "Stable" ? shown.phase : Phase::kSyncing;
    return {Code::kNone,
            "",
            std::string{to_string(phase)},
            shown.protocol_type,
            shown.protocol,
            server_assignment_.describe_as_classic()};
}

std::optional<std::set<std::string>> Group::subscriptions() const {
    return type() == GroupType::kClassic ? members_.subscriptions() : server_assignment_.subscriptions();
}

void Group::convert(Membership members, ServerAssignment server_assignment, const Context& context) {
    members_ = std::move(members);
    server_assignment_ = std::move(server_assignment);
    server_assignment_.set_pace(pace_of(settings_, context.rules.defaults, type()));
    is_converted_ = true;
}

void Group::return_to_classic(const Context& context) {
    if (server_assignment_.size() == 0) return;
    if (std::optional<Membership> classic = server_assignment_.to_classic(context))
        convert(std::move(*classic), {}, context);
}

void Group::join(const JoinGroupRequest& request, const Origin& origin, StepInputs& inputs, const Context& context) {
    if (!inputs.may_store()) return;
    // An empty group takes either protocol.
    if (std::optional<Membership> classic = server_assignment_.to_classic(context))
        convert(std::move(*classic), {}, context);
    if (type() == GroupType::kClassic) return members_.join(request, origin, context);
    JoinGroupResponse reply = server_assignment_.join(request, origin, inputs, context);
    if (!inputs.has_need()) members_.add_reply({origin.ticket, std::move(reply)});
}

void Group::sync(SyncGroupRequest request, Ticket ticket, const Context& context) {
    if (type() == GroupType::kClassic) return members_.sync(std::move(request), ticket, context);
    SyncGroupResponse reply = server_assignment_.sync(request, context.now);
    return_to_classic(context);
    members_.add_reply({ticket, std::move(reply)});
}

Code Group::heartbeat(const Claim& claim, StepInputs& inputs, const Context& context) {
    return type() == GroupType::kClassic ? members_.heartbeat(claim, context.now)
                                         : server_assignment_.heartbeat(claim, inputs, context);
}

Code Group::leave(const Claim& claim, const Context& context) {
    const Code code =
        type() == GroupType::kClassic ? members_.leave(claim, context) : server_assignment_.leave(claim, context);
    return_to_classic(context);
    return code;
}

Code Group::allow_assigned_commit(const Claim& claim, std::span<const OffsetEdit> edits) const {
    std::vector<PartitionKey> partitions;
    for (const OffsetEdit& edit : edits) {
        if (edit.code == Code::kNone) partitions.push_back(edit.partition);
    }
    return server_assignment_.allow_commit(claim, partitions);
}

BeatReply Group::begin_server_assignment(GroupType wanted, const Beat& beat, const Origin& origin, StepInputs& inputs,
                                         const Context& context) {
    if (type() == GroupType::kShare || (wanted == GroupType::kShare && !is_unused()))
        return {0, Code::kGroupIdNotFound, "a group of another type has this id; use another group.id"};
    // Every client joins again after this code, for example once a recovery has lost its group.
    if (beat.member_epoch != kJoinEpoch) return {0, Code::kUnknownMemberId};
    const BeatReply foreign{0, Code::kGroupIdNotFound,
                            "the classic group has its own protocol or assignor; stop its members first"};
    const auto names = members_.subscriptions();
    if (!names) return foreign;
    // The assignments are valid only in a stable group.
    if (size() > 0 && members_.head().phase != Phase::kStable) return {0, Code::kCoordinatorLoadInProgress};
    if (std::exchange(inputs.classic_names, *names) != *names) inputs.lookup = StepInputs::Lookup::kNotDone;

    ServerAssignment next{wanted, members_.head().generation, context};
    next.set_pace(pace_of(settings_, context.rules.defaults, wanted));
    if (size() > 0 && !next.inherit(members_, inputs.classic_topics, context)) return foreign;
    BeatReply reply = next.heartbeat(beat, origin, inputs, context);
    if (reply.error_code != Code::kNone || inputs.has_need()) return reply;
    if (next.weight() - std::min(next.weight(), members_.weight()) > context.room)
        return {0, Code::kGroupMaxSizeReached};
    convert({}, std::move(next), context);
    return reply;
}

BeatReply Group::heartbeat(GroupType wanted, const Beat& beat, const Origin& origin, StepInputs& inputs,
                           const Context& context) {
    Starts fresh;
    if (wanted == GroupType::kShare && inputs.lookup == StepInputs::Lookup::kDone) {
        // A topic that does not exist yet counts too, or its creation would end a running member.
        const std::vector<std::string>& names = inputs.subscription.names;
        if (const auto other = std::ranges::find_if(names, [this](const auto& name) { return !reads(name); });
            other != names.end() && share_settings(settings_).has_named_topics) {
            return {0, Code::kInvalidRequest,
                    "the share group does not read the topic " + shown_setting(*other) +
                        "; use another group.id, or add the topic with 'millrace group update --add-topic'"};
        }
        for (const auto& [id, topic] : inputs.topics) {
            if (reads(topic.name)) continue;
            if (!inputs.starts.contains(id)) return {0, Code::kCoordinatorLoadInProgress};
            fresh[id] = inputs.starts.at(id);
        }
        // With Kafka's defaults, a lost group would skip its backlog, and lose its order.
        if (!fresh.empty() && context.may_lack_groups && !settings_.contains(kStartSetting) &&
            (starts_.empty() || !inputs.is_repeated)) {
            return {0, Code::kInvalidRequest,
                    "a recovery, a restore or an accepted loss may have taken this share group or one of its topics; "
                    "run 'millrace group create --share', or set its share.auto.offset.reset"};
        }
        if (!fresh.empty() && !inputs.may_store()) return {};
        if (const Refusal refusal = check_starts(fresh, context)) return {0, refusal.code, refusal.why};
    }
    BeatReply reply = type() == wanted ? server_assignment_.heartbeat(beat, origin, inputs, context)
                                       : begin_server_assignment(wanted, beat, origin, inputs, context);
    if (wanted == GroupType::kShare && inputs.need == StepInputs::Need::kTopics) {
        inputs.share = share_settings(with_defaults(settings_, context.rules.defaults));
        for (const auto& [id, topic] : starts_) inputs.started.insert(id);
    }
    if (reply.error_code != Code::kNone || inputs.has_need()) return reply;
    put_starts(fresh, context);
    if (beat.member_epoch < 0) return_to_classic(context);
    return reply;
}

bool Group::reads(const std::string& topic) const { return has_topic(starts_, topic); }

Refusal Group::check_starts(const Starts& starts, const Context& context) const {
    if (has_topic(starts, share_settings(settings_).dead_letters))
        return {Code::kInvalidRequest, "a share group cannot read the topic that takes its dead letters"};
    std::size_t added = type() == GroupType::kShare ? 0 : 1;
    for (auto [id, topic] : starts) {
        const auto old = starts_.find(id);
        if (old != starts_.end()) topic.partitions.insert(old->second.partitions.begin(), old->second.partitions.end());
        added += starts_weight(topic) - (old != starts_.end() ? starts_weight(old->second) : 0);
    }
    return {added > context.offset_room ? Code::kGroupMaxSizeReached : Code::kNone};
}

void Group::put_starts(const Starts& starts, const Context& context) {
    if (starts.empty()) return;
    const std::int64_t number = server_assignment_.next_reset(context);
    for (const auto& [id, topic] : starts) {
        TopicStarts& own = starts_[id];
        own.name = topic.name;
        for (const auto& [index, reset] : topic.partitions) own.partitions[index] = {number, reset.offset};
        change_.starts[id] = own;
    }
    weigh_terms();
}

void Group::weigh_terms() {
    terms_weight_ = settings_weight(settings_);
    for (const auto& [id, topic] : starts_) terms_weight_ += starts_weight(topic);
}

void Group::forget_topics(const std::string& name) {
    for (const auto& [id, topic] : Starts{starts_}) {
        if (topic.name == name) forget_topic(id);
    }
}

Refusal Group::reset_starts(const Starts& starts, const Context& context, bool adds_live) {
    if (type() != GroupType::kShare && !is_unused()) return {Code::kGroupIdNotFound, "it is no share group"};
    const auto is_read = [this](const auto& one) { return reads(one.second.name); };
    if (size() > 0 && (!adds_live || std::ranges::any_of(starts, is_read))) return {Code::kNonEmptyGroup};
    if (const Refusal refusal = check_starts(starts, context)) return refusal;
    if (type() != GroupType::kShare) convert({}, {GroupType::kShare, 0, context}, context);
    put_starts(starts, context);
    return {};
}

Refusal Group::configure(const GroupSettings& changes, const Context& context) {
    GroupSettings next = settings_;
    for (const auto& [name, value] : changes) next[name] = value;
    std::erase_if(next, [](const auto& one) { return one.second.empty(); });
    if (next == settings_) return {};
    const ShareSettings share = share_settings(next);
    if (size() > 0 && share.is_ordered != share_settings(settings_).is_ordered)
        return {Code::kInvalidConfig, "millrace.share.order changes only in a group without members; stop them first"};
    if (has_topic(starts_, share.dead_letters))
        return {Code::kInvalidConfig, "a share group cannot write dead letters to a topic that it reads"};
    if (settings_weight(next) - std::min(settings_weight(next), settings_weight(settings_)) > context.offset_room)
        return {Code::kGroupMaxSizeReached};
    change_.settings = settings_ = std::move(next);
    server_assignment_.set_pace(pace_of(settings_, context.rules.defaults, type()));
    weigh_terms();
    return {};
}

}  // namespace millrace::kafka::groups
