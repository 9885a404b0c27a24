// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/state/partitions.h"

#include <algorithm>

#include "common/model/offset_gap.h"
#include "common/runtime/mutant.h"
#include "common/telemetry/log.h"

namespace millrace::container {

namespace {

constexpr std::int64_t kAgeStepMsMax = 3'600'000;
// Looking for expired producers visits all partitions, so it happens only this often.
constexpr std::int64_t kExpireEveryMs = 60'000;

// Sequence numbers wrap to 0 after 2^31 - 1.
std::int32_t sequence_after(const Producer::Batch& batch) {
    const std::int64_t after = std::int64_t{batch.sequence} + batch.offsets;
    return static_cast<std::int32_t>(MR_MUTANT("topics.sequences_do_not_wrap") ? after : after & INT32_MAX);
}

void relist_sealed(Partition& partition, const OffsetRange& range) {
    std::erase_if(partition.sealed, [&range](const OffsetRange& one) { return one.segment == range.segment; });
    const auto order = [](const OffsetRange& one) { return std::pair{one.end, one.segment}; };
    partition.sealed.insert(std::ranges::upper_bound(partition.sealed, order(range), {}, order), range);
}

void note_pending(Partition& partition, SegmentKey segment, StoredPosition position, const FrameHead& batch) {
    const auto found = partition.transactions.find(batch.producer.id);
    if (found == partition.transactions.end()) return;
    OpenTransaction& transaction = found->second;
    if (transaction.first < RecordOffset{0}) transaction.first = *batch.offset;
    auto part = std::ranges::find(transaction.parts, segment, &OpenTransaction::Part::segment);
    if (part == transaction.parts.end()) part = transaction.parts.insert(part, {segment, position});
    part->event_bytes += batch.pending_bytes;
}

void skip_offsets(Partition& partition, RecordOffset from, RecordOffset to) {
    std::vector<std::int64_t>& gaps = partition.gaps;
    partition.end = std::max(partition.end, to);
    if (!gaps.empty() && gaps.back() >= from.number())
        gaps.back() = std::max(gaps.back(), to.number());
    else if (from < to)
        gaps.insert(gaps.end(), {from.number(), to.number()});
    if (std::ssize(gaps) > kGapBoundsMax) gaps.erase(gaps.begin(), gaps.begin() + 2);
}

}  // namespace

std::int32_t Producer::last_sequence() const {
    if (kept == 0) return -1;
    return static_cast<std::int32_t>((std::int64_t{batches.front().sequence} + batches.front().offsets - 1) &
                                     INT32_MAX);
}

const OpenTransaction::Part* OpenTransaction::part_in(SegmentKey segment) const {
    const auto found = std::ranges::find(parts, segment, &Part::segment);
    return found == parts.end() ? nullptr : &*found;
}

RecordOffset Partition::stable_offset() const {
    RecordOffset stable = end;
    for (const auto& [id, transaction] : transactions) {
        if (transaction.first >= RecordOffset{0}) stable = std::min(stable, transaction.first);
    }
    return std::max(stable, start);
}

std::pair<SequenceCheck, RecordOffset> Partition::check(const FrameHead& batch) const {
    using enum SequenceCheck;
    const BatchProducer& from = batch.producer;
    if (from.id < 0) return {kNext, end};
    const auto known = producers.find(from.id);
    const Producer unknown{.epoch = from.epoch};
    const Producer& producer = known == producers.end() ? unknown : known->second;
    if (from.epoch < producer.epoch) return {kOldEpoch, end};
    const bool is_new_epoch = from.epoch > producer.epoch;
    for (const Producer::Batch& stored : std::span{producer.batches}.first(is_new_epoch ? 0 : producer.kept)) {
        if (stored.sequence == from.sequence && stored.offsets == batch.offsets) return {kDuplicate, stored.first};
    }
    const bool is_inside = transactions.contains(from.id);
    if ((is_inside != batch.is_transactional() || (is_inside && is_new_epoch)) &&
        !MR_MUTANT("topics.batch_outside_transaction"))
        return {kWrongTransaction, end};
    if (is_new_epoch) return {from.sequence == 0 ? kNext : kOutOfOrder, end};
    // The producer's previous batch may have been refused, and accepting this one would lose it for good.
    if (producer.kept == 0)
        return {from.sequence == 0 || MR_MUTANT("topics.any_first_sequence") ? kNext : kUnknownProducer, end};
    return {from.sequence == sequence_after(producer.batches.front()) ? kNext : kOutOfOrder, end};
}

const Partition* Partitions::find(std::string_view name) const {
    const auto found = partitions_.find(name);
    return found == partitions_.end() ? nullptr : &found->second;
}

const Partition* Partitions::find_parent(std::string_view segment) const {
    const auto found = numbers_.find(container_hash_key(segment));
    return found == numbers_.end() ? nullptr : find(found->second.first);
}

const Partition* Partitions::find_relative(std::string_view segment) const {
    const std::string_view stream = segment.substr(0, segment.rfind('/') + 1);
    const auto found = partitions_.lower_bound(stream);
    return stream.empty() || found == partitions_.end() || !found->first.starts_with(stream) ? nullptr : &found->second;
}

void Partitions::add_segment(SegmentKey key, const std::string& name, const TopicCreation& creation) {
    const auto [named, is_new] = partitions_.try_emplace(partition_name(name, creation.spec));
    Partition& partition = named->second;
    if (is_new) {
        partition.spec = creation.spec;
        partition.start = partition.end = creation.begin.offset;
    }
    partition.spec.keys = partition.spec.segment_keys = creation.spec.keys;
    configure(named->first, creation.spec.settings);
    list_segment(named, key, name, SegmentFrames::created(name, creation), false);
}

void Partitions::list_segment(Map::iterator named, SegmentKey key, const std::string& name, const SegmentFrames& frames,
                              bool sealed) {
    Partition& partition = named->second;
    partition.segments.insert(std::ranges::upper_bound(partition.segments, key), key);
    if (sealed)
        relist_sealed(partition, frames.offsets(key));
    else
        partition.open.insert(std::ranges::upper_bound(partition.open, key, {}, &OpenSegment::key),
                              {key, name, frames.keys});
    ++numbers_.try_emplace(std::string{container_hash_key(name)}, named->first, 0).first->second.second;
}

Partitions::Map::iterator Partitions::unlist_segment(SegmentKey key, const std::string& name,
                                                     const SegmentFrames& frames) {
    const auto number = numbers_.find(container_hash_key(name));
    if (--number->second.second == 0) numbers_.erase(number);
    const auto named = partitions_.find(frames.partition);
    Partition& partition = named->second;
    std::erase(partition.segments, key);
    std::erase_if(partition.open, [key](const OpenSegment& one) { return one.key == key; });
    std::erase_if(partition.sealed, [key](const OffsetRange& one) { return one.segment == key; });
    return named;
}

void Partitions::configure(const std::string& partition, const PartitionSettings& settings) {
    PartitionSettings& present = partitions_.at(partition).spec.settings;
    if (settings.version > present.version) present = settings;
}

void Partitions::seal_segment(SegmentKey key, const std::string& name, const SegmentFrames& frames) {
    list_segment(unlist_segment(key, name, frames), key, name, frames, true);
}

void Partitions::remove_segment(SegmentKey key, const std::string& name, const SegmentFrames& frames) {
    const auto named = unlist_segment(key, name, frames);
    Partition& partition = named->second;
    if (frames.end.stored > StoredPosition{0}) partition.start = std::max(partition.start, frames.end.offset);
    for (auto& [id, transaction] : partition.transactions)
        std::erase_if(transaction.parts, [key](const OpenTransaction::Part& part) { return part.segment == key; });
    if (partition.open.empty()) abort_all(partition);
    if (partition.segments.empty() && partition.shelved == 0) erase(named);
}

void Partitions::shelve_segment(SegmentKey key, const std::string& name, const SegmentFrames& frames) {
    ++unlist_segment(key, name, frames)->second.shelved;
}

void Partitions::take_back_segment(SegmentKey key, const std::string& name, const SegmentFrames& frames) {
    const auto named = partitions_.find(frames.partition);
    MR_CHECK(named != partitions_.end() && named->second.shelved > 0);
    --named->second.shelved;
    list_segment(named, key, name, frames, true);
}

Partitions::Map::iterator Partitions::erase(Map::iterator partition) {
    producers_ -= partition->second.producers.size();
    // A snapshot without topics does not keep the clock.
    if (partitions_.size() == 1) age_ms_ = wall_ms_ = 0;
    return partitions_.erase(partition);
}

void Partitions::follow(SegmentKey key, const SegmentFrames& frames, std::span<const FrameHead> heads,
                        std::int64_t wall_ms) {
    Partition& partition = partitions_.at(frames.partition);
    partition.end = std::max(partition.end, frames.end.offset);
    // A segment begins at its partition's end, which says nothing about the older segments.
    if (frames.was_cut()) partition.start = std::max(partition.start, frames.start.offset);
    if (heads.empty() && !std::ranges::binary_search(partition.open, key, {}, &OpenSegment::key))
        relist_sealed(partition, frames.offsets(key));
    const std::int64_t before = age_ms_;
    pass_time(wall_ms);
    StoredPosition position = frames.end.stored;
    for (const FrameHead& head : heads) position = position + -head.stored_bytes;
    for (const FrameHead& head : heads) {
        if (head.is_transactional()) note_pending(partition, key, position, head);
        position = position + head.stored_bytes;
        if (head.producer.id < 0 || (head.piece == Piece::kLater && !MR_MUTANT("topics.each_piece_is_a_batch")))
            continue;
        if (head.type == TopicFrame::kEnd)
            note_end(partition, {head.producer.id, head.producer.epoch, head.transaction}, head.commits);
        else
            remember(partition, head);
        limit_producers();
    }
    if (age_ms_ / kExpireEveryMs != before / kExpireEveryMs) forget_expired();
}

void Partitions::change(const std::string& name, const PartitionChange& change, std::int64_t wall_ms) {
    using Kind = PartitionChange::Kind;
    Partition& partition = partitions_.at(name);
    partition.changes = change.number;
    const TransactionName& transaction = change.transaction;
    if (change.kind == Kind::kSkip) return skip_offsets(partition, change.start, change.end);
    if (change.kind == Kind::kOweGap) {
        partition.owes_gap = true;
        return;
    }
    if (change.kind == Kind::kRaise) {
        partition.start = std::max(partition.start, change.start);
        partition.end = std::max(partition.end, change.end);
        partition.note = change.note;
        return;
    }
    const std::int64_t before = age_ms_;
    pass_time(wall_ms);
    if (change.kind == Kind::kBegin) {
        Producer& producer = touch(partition, transaction.producer, transaction.epoch);
        producer.transaction = transaction.number;
        producer.has_committed = false;
        partition.by_activity.erase({producer.active_at, transaction.producer});
        partition.transactions[transaction.producer] = {transaction, wall_ms_, change.timeout_ms,
                                                        partition.open.back().key};
    } else {
        note_end(partition, transaction, change.kind == Kind::kCommit);
    }
    limit_producers();
    if (age_ms_ / kExpireEveryMs != before / kExpireEveryMs) forget_expired();
}

void Partitions::pass_time(std::int64_t wall_ms) {
    wall_ms = std::clamp<std::int64_t>(wall_ms, 0, kTopicNumberMax);
    const std::int64_t step_max = MR_MUTANT("topics.producers_age_by_wall_clock") ? kTopicNumberMax : kAgeStepMsMax;
    age_ms_ += std::clamp<std::int64_t>(wall_ms - std::exchange(wall_ms_, wall_ms), 0, step_max);
}

Producer& Partitions::touch(Partition& partition, std::int64_t id, std::int16_t epoch) {
    const auto [entry, is_new] = partition.producers.try_emplace(id);
    Producer& producer = entry->second;
    if (is_new) {
        partition.by_activity.emplace(age_ms_, id);
        ++producers_;
    } else if (producer.active_at != age_ms_) {
        if (auto listed = partition.by_activity.extract({producer.active_at, id})) {
            listed.value().first = age_ms_;
            partition.by_activity.insert(std::move(listed));
        }
    }
    if (epoch > producer.epoch) {
        producer.epoch = epoch;
        producer.kept = 0;
        producer.batches = {};
    }
    producer.active_at = age_ms_;
    return producer;
}

void Partitions::remember(Partition& partition, const FrameHead& batch) {
    const BatchProducer& from = batch.producer;
    Producer& producer = touch(partition, from.id, from.epoch);
    std::shift_right(producer.batches.begin(), producer.batches.end(), 1);
    producer.batches.front() = {from.sequence, static_cast<std::int32_t>(batch.offsets), *batch.offset};
    if (producer.kept < Producer::kBatchesKept) ++producer.kept;
}

void Partitions::note_end(Partition& partition, const TransactionName& name, bool commits) {
    Producer& producer = touch(partition, name.producer, name.epoch);
    producer.transaction = std::max(producer.transaction, name.number);
    producer.has_committed = commits;
    partition.transactions.erase(name.producer);
    partition.by_activity.emplace(producer.active_at, name.producer);
}

void Partitions::abort_all(Partition& partition) {
    while (!partition.transactions.empty())
        note_end(partition, TransactionName{partition.transactions.begin()->second.name}, false);
}

// A flood of producers on one partition must not cost the others theirs.
void Partitions::limit_producers() {
    const auto count = [](const Map::value_type& one) { return one.second.by_activity.size(); };
    while (producers_ > kProducersMax) {
        Partition& largest = std::ranges::max_element(partitions_, {}, count)->second;
        if (largest.by_activity.empty()) return;
        // By default, Kafka's producers retry for at most five minutes.
        if (age_ms_ - largest.by_activity.begin()->first < 300'000)
            MR_LOG_WARN("too many producers: a partition forgets one, and may store its retry twice",
                        {"topic", largest.spec.topic}, {"partition", largest.spec.index});
        forget_oldest(largest);
    }
}

void Partitions::forget_oldest(Partition& partition) {
    const std::int64_t id = partition.by_activity.extract(partition.by_activity.begin()).value().second;
    partition.producers.erase(id);
    --producers_;
}

void Partitions::forget_expired() {
    if (MR_MUTANT("topics.producers_never_expire")) return;
    for (auto& [name, partition] : partitions_) {
        while (!partition.by_activity.empty() && age_ms_ - partition.by_activity.begin()->first >= kProducerLifeMs)
            forget_oldest(partition);
    }
}

void Partitions::skip_to(const std::string& name, RecordOffset end) {
    Partition& partition = partitions_.at(name);
    skip_offsets(partition, partition.end, end);
    abort_all(partition);
    while (!partition.producers.empty()) forget_oldest(partition);
}

bool Partitions::restore_segment(SegmentKey key, const std::string& name, const SegmentFrames& frames, bool sealed) {
    const auto partition = partitions_.find(frames.partition);
    if (partition == partitions_.end() || std::max(frames.end.offset, frames.start.offset) > partition->second.end)
        return false;
    list_segment(partition, key, name, frames, sealed);
    return true;
}

bool Partitions::restore_shelved(const std::string& name, std::uint64_t segments) {
    const auto partition = partitions_.find(name);
    if (partition != partitions_.end()) partition->second.shelved = segments;
    return partition != partitions_.end();
}

bool Partitions::drop_unused() {
    const std::size_t before = partitions_.size();
    for (auto one = partitions_.begin(); one != partitions_.end();)
        one = one->second.segments.empty() && one->second.shelved == 0 ? erase(one) : std::next(one);
    return partitions_.size() < before;
}

}  // namespace millrace::container
