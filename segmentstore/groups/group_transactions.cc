// SPDX-License-Identifier: Apache-2.0
//
// The part of a group that keeps the offsets of open transactions.
#include <algorithm>
#include <utility>

#include "common/runtime/mutant.h"
#include "segmentstore/groups/group.h"

namespace millrace::kafka::groups {
namespace {

// The number of an ended transaction must outlast the begin of a coordinator that was paused.
constexpr Time kEndedLife = std::chrono::days{1};
// A recovery may have taken the transaction from its coordinator. Otherwise that ends it at once.
constexpr Time kRecoveredLife = std::chrono::minutes{5};

bool has_offset(const Offsets& offsets, PartitionKey partition) {
    const auto topic = offsets.find(partition.topic_id);
    return topic != offsets.end() && topic->second.partitions.contains(partition.index);
}

}  // namespace

void Group::set_pending(std::int64_t producer, std::optional<Pending> pending) {
    if (auto old = pending_.extract(producer)) pending_weight_ -= weight_of(old.mapped());
    if (!pending) {
        connections_.erase(producer);
        change_.removed_pending.push_back(producer);
        return;
    }
    pending_weight_ += weight_of(*pending);
    pending_[producer] = change_.pending[producer] = std::move(*pending);
}

Code Group::perform(const TransactionMarker& marker, const Context& context) {
    const std::int64_t producer = marker.producer.id;
    const auto found = pending_.find(producer);
    Pending next{marker.producer.epoch, marker.number, marker.type == MarkerType::kBegin, context.now,
                 context.recoveries};
    if (found == pending_.end()) {
        // Without room no begin has succeeded, so an end need not leave its number.
        if (context.room < weight_of(next)) return next.is_open ? Code::kInvalidCommitOffsetSize : Code::kNone;
        if (!next.is_open && MR_MUTANT("transactions.group_forgets_ends")) return Code::kNone;
    } else {
        const Pending& known = found->second;
        const bool is_same = marker.number == known.number;
        const bool is_old = marker.number < known.number || (is_same && !known.is_open);
        if (is_old && !MR_MUTANT("transactions.group_ignores_numbers"))
            return next.is_open ? Code::kInvalidTxnState : Code::kNone;
        if (is_same && next.is_open) return Code::kNone;
        const bool commits = marker.type == MarkerType::kCommit || MR_MUTANT("transactions.abort_keeps_offsets");
        for (const auto& [topic_id, topic] : is_same&& commits ? known.offsets : Offsets{}) {
            for (auto [index, offset] : topic.partitions) {
                offset.committed_at = context.now;
                store(topic_id, topic.name, index, offset);
            }
        }
    }
    set_pending(producer, std::move(next));
    return Code::kNone;
}

Code Group::commit_later(Producer producer, std::int64_t connection, const Claim& claim, std::span<OffsetEdit> edits,
                         const Context& context) {
    const auto found = pending_.find(producer.id);
    if (found != pending_.end() && producer.epoch < found->second.epoch &&
        !MR_MUTANT("transactions.group_ignores_epoch"))
        return Code::kInvalidProducerEpoch;
    if (found == pending_.end() || !found->second.is_open || producer.epoch > found->second.epoch)
        return Code::kInvalidTxnState;
    Code code = members_.allow_pending(claim);
    const bool names_member = claim.generation >= 0 || !claim.member.empty() || claim.instance;
    if (type() == GroupType::kShare || (type() == GroupType::kConsumer && names_member))
        code = allow_assigned_commit(claim, edits);
    // Producers know only the classic codes.
    if (code != Code::kNone) return code == Code::kStaleMemberEpoch ? Code::kIllegalGeneration : code;
    std::int64_t& newest = connections_[producer.id];
    if (connection < newest && !MR_MUTANT("transactions.group_ignores_connection")) return Code::kNetworkException;
    newest = connection;

    Pending next = found->second;
    std::size_t added = 0;
    std::size_t grown = 0;  // what the commit will add to the group's own offsets
    for (OffsetEdit& edit : edits) {
        if (edit.code == Code::kNone && edit.value.metadata.size() > kMetadataBytesMax)
            edit.code = Code::kOffsetMetadataTooLarge;
        if (edit.code != Code::kNone) continue;
        const std::uint64_t topic_id = edit.partition.topic_id;
        const std::size_t more =
            weight_of(edit.value) + (next.offsets.contains(topic_id) ? 0 : weight_of_topic(edit.topic));
        const Offset* const old = find(edit.partition);
        const std::size_t growth =
            old != nullptr ? std::max(weight_of(edit.value), weight_of(*old)) - weight_of(*old) : more;
        if (added + more > (old != nullptr ? context.reserve : context.room) ||
            grown + growth > (old != nullptr ? context.offset_reserve : context.offset_room)) {
            edit.code = Code::kInvalidCommitOffsetSize;
            continue;
        }
        added += more;
        grown += growth;
        TopicOffsets& topic = next.offsets[topic_id];
        topic.name = edit.topic;
        topic.partitions[edit.partition.index] = edit.value;
    }
    if (next != found->second) set_pending(producer.id, std::move(next));
    return Code::kNone;
}

bool Group::is_unstable(PartitionKey partition) const {
    return std::ranges::any_of(pending_, [&](const auto& one) { return has_offset(one.second.offsets, partition); }) &&
           !MR_MUTANT("transactions.always_stable");
}

bool Group::has_open_transaction() const {
    return std::ranges::any_of(pending_, [](const auto& one) { return one.second.is_open; });
}

void Group::supersede(std::span<const OffsetEdit> edits) {
    std::map<std::int64_t, Pending> changed;
    for (const auto& [producer, pending] : pending_) {
        for (const OffsetEdit& edit : pending.offsets.empty() ? edits.first(0) : edits) {
            if (edit.code != Code::kNone || !has_offset(pending.offsets, edit.partition)) continue;
            Offsets& offsets = changed.try_emplace(producer, pending).first->second.offsets;
            offsets[edit.partition.topic_id].partitions.erase(edit.partition.index);
        }
    }
    for (auto& [producer, pending] : changed) {
        std::erase_if(pending.offsets, [](const auto& topic) { return topic.second.partitions.empty(); });
        set_pending(producer, std::move(pending));
    }
}

void Group::resume(const Context& context, std::int64_t connection) {
    members_.resume(context);
    if (type() != GroupType::kClassic) server_assignment_.set_pace(pace_of(settings_, context.rules.defaults, type()));
    server_assignment_.resume(context);
    weigh_terms();
    resumed_at_ = context.now;
    for (const auto& [producer, pending] : pending_) {
        if (pending.is_open) connections_[producer] = connection;
    }
}

void Group::expire_pending(const Context& context) {
    std::vector<std::int64_t> old;
    for (const auto& [producer, pending] : pending_) {
        const bool is_orphan =
            pending.is_open && pending.recoveries != context.recoveries && context.now >= resumed_at_ + kRecoveredLife;
        if (is_orphan || (!pending.is_open && context.now >= pending.since + kEndedLife)) old.push_back(producer);
    }
    for (const std::int64_t producer : old) set_pending(producer, std::nullopt);
}

}  // namespace millrace::kafka::groups
