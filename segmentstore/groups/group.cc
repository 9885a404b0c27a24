// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/groups/group.h"

#include <algorithm>
#include <utility>

#include "common/runtime/mutant.h"

namespace millrace::kafka::groups {
namespace {

// Idle consumers repeat their commits every few seconds. A group stores a repetition only after this time, and keeps
// each offset that much longer instead.
Time repeat_after(const Rules& rules) { return rules.offset_retention / 168; }

}  // namespace

const Offset* Group::find(PartitionKey partition) const {
    const auto topic = offsets_.find(partition.topic_id);
    if (topic == offsets_.end()) return nullptr;
    const auto found = topic->second.partitions.find(partition.index);
    return found == topic->second.partitions.end() ? nullptr : &found->second;
}

void Group::put(std::uint64_t topic_id, const std::string& topic, std::int32_t index, Offset offset) {
    const auto [place, is_new_topic] = offsets_.try_emplace(topic_id, TopicOffsets{topic});
    if (is_new_topic) offsets_weight_ += weight_of_topic(topic);
    const auto [slot, is_new] = place->second.partitions.try_emplace(index);
    offsets_weight_ += weight_of(offset) - (is_new ? 0 : weight_of(slot->second));
    slot->second = std::move(offset);
}

void Group::store(std::uint64_t topic_id, const std::string& topic, std::int32_t index, const Offset& offset) {
    const bool is_known = find({topic_id, index}) != nullptr;
    put(topic_id, topic, index, offset);
    if (is_known && MR_MUTANT("groups.commit_not_stored")) return;
    TopicOffsets& changed = change_.offsets[topic_id];
    changed.name = topic;
    changed.partitions[index] = offset;
}

void Group::erase(PartitionKey partition) {
    const Offset* const offset = find(partition);
    if (offset == nullptr) return;
    offsets_weight_ -= weight_of(*offset);
    change_.removed_offsets.push_back(partition);
    TopicOffsets& topic = offsets_.at(partition.topic_id);
    topic.partitions.erase(partition.index);
    if (!topic.partitions.empty()) return;
    offsets_weight_ -= weight_of_topic(topic.name);
    offsets_.erase(partition.topic_id);
}

void Group::pack(const Change& change) {
    const auto pack_topic = [this](std::uint64_t id) {
        if (const auto topic = offsets_.find(id); topic != offsets_.end()) topic->second.partitions.shrink_to_fit();
    };
    for (const auto& [id, topic] : change.offsets) pack_topic(id);
    for (const PartitionKey& partition : change.removed_offsets) pack_topic(partition.topic_id);
}

Code Group::commit(const Claim& claim, std::span<OffsetEdit> edits, const Context& context) {
    if (!exists() && claim.generation >= 0) return Code::kIllegalGeneration;
    const Code code =
        type() == GroupType::kClassic ? members_.allow_commit(claim, context.now) : allow_assigned_commit(claim, edits);
    if (code != Code::kNone) return code;
    const std::size_t before = offsets_weight_;
    for (OffsetEdit& edit : edits) {
        if (edit.code == Code::kNone && edit.value.metadata.size() > kMetadataBytesMax)
            edit.code = Code::kOffsetMetadataTooLarge;
        if (edit.code != Code::kNone) continue;
        const Offset* const old = find(edit.partition);
        if (old != nullptr && context.now < old->committed_at + repeat_after(context.rules)) {
            edit.value.committed_at = old->committed_at;
            if (edit.value == *old) continue;
        }
        const std::size_t freed = old != nullptr ? weight_of(*old) : 0;
        const std::size_t added =
            weight_of(edit.value) + (offsets_.contains(edit.partition.topic_id) ? 0 : weight_of_topic(edit.topic));
        const std::size_t after = offsets_weight_ + added - freed;
        if (added > freed && after > before &&
            after - before > (old != nullptr ? context.offset_reserve : context.offset_room)) {
            edit.code = Code::kInvalidCommitOffsetSize;
            continue;
        }
        edit.value.committed_at = context.now;
        store(edit.partition.topic_id, edit.topic, edit.partition.index, edit.value);
    }
    supersede(edits);
    return Code::kNone;
}

Code Group::remove_offsets(std::span<OffsetEdit> edits) {
    if (!exists() || type() == GroupType::kShare) return Code::kGroupIdNotFound;
    if (members_.size() > 0 && members_.head().protocol_type != kConsumerType) return Code::kNonEmptyGroup;
    const auto read = subscriptions();
    for (OffsetEdit& edit : edits) {
        if (edit.code == Code::kNone && (!read || read->contains(edit.topic)))
            edit.code = Code::kGroupSubscribedToTopic;
        if (edit.code == Code::kNone) erase(edit.partition);
    }
    supersede(edits);
    return Code::kNone;
}

void Group::claim(const std::string& user) {
    if (exists() && !owner_.empty()) return;
    owner_ = user;
    change_.has_owner = is_stored_;
}

Code Group::remove() {
    if (!exists()) return Code::kGroupIdNotFound;
    if (head().phase != Phase::kEmpty || has_open_transaction()) return Code::kNonEmptyGroup;
    drop();
    return Code::kNone;
}

void Group::drop() {
    const bool was_stored = is_stored_;
    *this = {};
    is_removed_ = was_stored;
}

void Group::forget_topic(std::uint64_t topic_id) {
    if (starts_.erase(topic_id) > 0) {
        change_.removed_offsets.push_back({topic_id, 0});
        weigh_terms();
    }
    if (!offsets_.contains(topic_id)) return;
    while (offsets_.contains(topic_id)) erase({topic_id, offsets_.at(topic_id).partitions.rbegin()->first});
    if (is_unused() && settings_.empty()) (void)remove();
}

void Group::tick(const Context& context) {
    members_.tick(context);
    server_assignment_.tick(context);
    return_to_classic(context);
    if (context.now < check_at_) return;
    check_at_ = context.now + kExpiryCheckEvery;
    expire_pending(context);
    if (!context.rules.keeps_offsets) expire_offsets(context);
    const bool has_rested = context.now >= head().empty_since + kExpiryCheckEvery;
    if (is_unused() && settings_.empty() && has_rested) (void)remove();
}

UnusedOffsets Group::unused_offsets(const Rules& rules, Time now) const {
    const Head head = this->head();
    const bool is_empty = head.phase == Phase::kEmpty;
    // A transaction's reader has begun at these offsets, and needs them again after an abort.
    if ((!is_empty && head.phase != Phase::kStable) || has_open_transaction()) return {};
    const Time limit = now - rules.offset_retention - repeat_after(rules);
    if (is_empty && head.empty_since > limit && !MR_MUTANT("groups.expire_by_commit_alone")) return {};
    UnusedOffsets unused{.idle_for = is_empty ? now - head.empty_since : Time{0}};
    for (const auto& [topic_id, topic] : offsets_) {
        for (const auto& [index, offset] : topic.partitions) {
            unused.idle_for = std::min(unused.idle_for, now - offset.committed_at);
            if (offset.committed_at <= limit) unused.partitions.push_back({topic_id, index});
        }
    }
    const auto read = unused.partitions.empty() ? std::nullopt : subscriptions();
    if (!read) return {};
    std::erase_if(unused.partitions, [&](PartitionKey one) { return read->contains(offsets_.at(one.topic_id).name); });
    for (const PartitionKey& partition : unused.partitions) unused.weight += weight_of(*find(partition));
    if (unused.idle_for >= now - limit && settings_.empty()) unused.weight = lasting_weight();
    return unused;
}

std::size_t Group::expire_offsets(const Context& context, const std::function<bool(PartitionKey)>& picks) {
    std::vector<PartitionKey> old = unused_offsets(context.rules, context.now).partitions;
    if (picks) std::erase_if(old, std::not_fn(picks));
    std::ranges::reverse(old);  // so that no erasure moves the next ones
    for (const PartitionKey& partition : old) erase(partition);
    if (!old.empty() && is_unused() && settings_.empty()) (void)remove();
    return old.size();
}

Change Group::take_change() {
    Unstored own = std::exchange(change_, {});
    Change change{.removed_offsets = std::move(own.removed_offsets),
                  .offsets = std::move(own.offsets),
                  .removed_pending = std::move(own.removed_pending),
                  .pending = std::move(own.pending),
                  .settings = std::move(own.settings),
                  .starts = std::move(own.starts),
                  .owner = own.has_owner ? owner_ : ""};
    pack(change);
    members_.take_change(change);
    server_assignment_.take_change(change);
    if (std::exchange(is_removed_, false)) return {.replaces = true};
    if (!std::exchange(is_converted_, false) && (change.is_empty() || is_stored_)) return change;
    is_stored_ = true;
    return whole();
}

Change Group::whole() const {
    if (!is_stored_) return {};
    Change change{.replaces = true, .offsets = offsets_, .pending = pending_, .starts = starts_, .owner = owner_};
    if (!settings_.empty()) change.settings = settings_;
    members_.save(change);
    server_assignment_.save(change);
    return change;
}

void Group::apply(Change change) {
    if (change.replaces) *this = {};
    is_stored_ = true;
    // The change that has converted the group may be lost.
    if (change.server_assignment) {
        members_ = {};
        server_assignment_.apply(change);
    } else {
        if (change.head || !change.members.empty()) server_assignment_ = {};
        members_.apply(change);
    }
    if (!change.owner.empty()) owner_ = std::move(change.owner);
    if (change.settings) settings_ = std::move(*change.settings);
    for (const PartitionKey& partition : change.removed_offsets) {
        erase(partition);
        starts_.erase(partition.topic_id);
    }
    for (auto& [topic_id, topic] : change.starts) starts_[topic_id] = std::move(topic);
    if (type() != GroupType::kShare) starts_.clear();
    for (auto& [topic_id, topic] : change.offsets) {
        for (auto& [index, offset] : topic.partitions) put(topic_id, topic.name, index, std::move(offset));
    }
    for (const std::int64_t producer : change.removed_pending) set_pending(producer, std::nullopt);
    for (auto& [producer, pending] : change.pending) set_pending(producer, std::move(pending));
    pack(change);
    change_ = {};
}

}  // namespace millrace::kafka::groups
