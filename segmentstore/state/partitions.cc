// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/state/partitions.h"

#include <algorithm>

#include "common/base/error_reasons.h"
#include "common/runtime/mutant.h"
#include "segmentstore/state/topic_codec.h"

namespace millrace::container {

namespace {

constexpr std::uint8_t kPartitionsVersion = 1;
constexpr std::int64_t kAgeStepMsMax = 3'600'000;
// Looking for expired producers visits all partitions, so it happens only this often.
constexpr std::int64_t kExpireEveryMs = 60'000;

// Sequence numbers wrap to 0 after 2^31 - 1.
std::int32_t sequence_after(const Producer::Batch& batch) {
    const std::int64_t after = std::int64_t{batch.sequence} + batch.offsets;
    return static_cast<std::int32_t>(MR_MUTANT("topics.sequences_do_not_wrap") ? after : after & INT32_MAX);
}

void put_producer(std::int64_t id, const Producer& producer, LittleEndianWriter& out) {
    out.i64(id);
    out.u16(static_cast<std::uint16_t>(producer.epoch));
    out.i64(producer.active_at);
    out.u8(producer.kept);
    for (const Producer::Batch& batch : std::span{producer.batches}.first(producer.kept)) {
        out.i32(batch.sequence);
        out.i32(batch.offsets);
        out.i64(batch.first.number());
    }
}

void take_producer(LittleEndianReader& in, Partition& partition) {
    const std::int64_t id = in.i64();
    Producer producer{.epoch = static_cast<std::int16_t>(in.u16()), .active_at = take_topic_number(in)};
    producer.kept = in.u8();
    const bool is_next = partition.producers.empty() ? id >= 0 : id > partition.producers.rbegin()->first;
    if (!is_next || producer.kept == 0 || producer.kept > Producer::kBatchesKept) return in.fail();
    for (Producer::Batch& batch : std::span{producer.batches}.first(producer.kept)) {
        batch = {in.i32(), in.i32(), RecordOffset{take_topic_number(in)}};
        if (batch.offsets < 1 || batch.offsets > partition.end - batch.first) in.fail();
    }
    partition.producers.emplace_hint(partition.producers.end(), id, producer);
    partition.by_activity.emplace(producer.active_at, id);
}

}  // namespace

std::pair<SequenceCheck, RecordOffset> Partition::check(const FrameHead& batch) const {
    using enum SequenceCheck;
    const BatchProducer& from = batch.producer;
    if (from.id < 0) return {kNext, end};
    const auto known = producers.find(from.id);
    if (known == producers.end()) {
        // The producer's previous batch may have been refused, and accepting this one would lose it for good.
        return {from.sequence == 0 || MR_MUTANT("topics.any_first_sequence") ? kNext : kUnknownProducer, end};
    }
    const Producer& producer = known->second;
    if (from.epoch < producer.epoch) return {kOldEpoch, end};
    if (from.epoch > producer.epoch) return {from.sequence == 0 ? kNext : kOutOfOrder, end};
    for (const Producer::Batch& stored : std::span{producer.batches}.first(producer.kept)) {
        if (stored.sequence == from.sequence && stored.offsets == batch.offsets) return {kDuplicate, stored.first};
    }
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

void Partitions::add_segment(SegmentKey key, const std::string& name, const TopicCreation& creation) {
    const auto [named, is_new] = partitions_.try_emplace(partition_name(name, creation.spec));
    Partition& partition = named->second;
    if (is_new) {
        partition.spec = creation.spec;
        partition.start = partition.end = creation.begin.offset;
    }
    partition.spec.keys = partition.spec.segment_keys = creation.spec.keys;
    configure(named->first, creation.spec.settings);
    list_segment(named, key, name, false);
}

void Partitions::list_segment(Map::iterator partition, SegmentKey key, const std::string& name, bool sealed) {
    partition->second.segments.push_back(key);
    if (!sealed) partition->second.open.push_back(name);
    ++numbers_.try_emplace(std::string{container_hash_key(name)}, partition->first, 0).first->second.second;
}

void Partitions::configure(const std::string& partition, const PartitionSettings& settings) {
    PartitionSettings& present = partitions_.at(partition).spec.settings;
    if (settings.version > present.version) present = settings;
}

void Partitions::seal_segment(const std::string& name, const SegmentFrames& frames) {
    std::erase(partitions_.at(frames.partition).open, name);
}

void Partitions::remove_segment(SegmentKey key, const std::string& name, const SegmentFrames& frames) {
    const auto number = numbers_.find(container_hash_key(name));
    if (--number->second.second == 0) numbers_.erase(number);
    const auto named = partitions_.find(frames.partition);
    Partition& partition = named->second;
    std::erase(partition.open, name);
    std::erase(partition.segments, key);
    if (frames.end.stored > StoredPosition{0}) partition.start = std::max(partition.start, frames.end.offset);
    if (partition.segments.empty()) erase(named);
}

Partitions::Map::iterator Partitions::erase(Map::iterator partition) {
    producers_ -= partition->second.producers.size();
    // A snapshot without topics does not keep the clock.
    if (partitions_.size() == 1) age_ms_ = wall_ms_ = 0;
    return partitions_.erase(partition);
}

void Partitions::follow(const SegmentFrames& frames, std::span<const FrameHead> heads, std::int64_t wall_ms) {
    Partition& partition = partitions_.at(frames.partition);
    partition.end = std::max(partition.end, frames.end.offset);
    // A segment begins at its partition's end, which says nothing about the older segments.
    if (frames.truncations > 0) partition.start = std::max(partition.start, frames.start.offset);
    const std::int64_t before = age_ms_;
    pass_time(wall_ms);
    for (const FrameHead& head : heads) {
        if (head.producer.id >= 0) remember(partition, head);
    }
    if (age_ms_ / kExpireEveryMs != before / kExpireEveryMs) forget_expired();
}

void Partitions::pass_time(std::int64_t wall_ms) {
    wall_ms = std::clamp<std::int64_t>(wall_ms, 0, kTopicNumberMax);
    const std::int64_t step_max = MR_MUTANT("topics.producers_age_by_wall_clock") ? kTopicNumberMax : kAgeStepMsMax;
    age_ms_ += std::clamp<std::int64_t>(wall_ms - std::exchange(wall_ms_, wall_ms), 0, step_max);
}

void Partitions::remember(Partition& partition, const FrameHead& batch) {
    const BatchProducer& from = batch.producer;
    const auto [entry, is_new] = partition.producers.try_emplace(from.id);
    Producer& producer = entry->second;
    if (is_new) {
        partition.by_activity.emplace(age_ms_, from.id);
        ++producers_;
    } else if (producer.active_at != age_ms_) {
        auto listed = partition.by_activity.extract({producer.active_at, from.id});
        listed.value().first = age_ms_;
        partition.by_activity.insert(std::move(listed));
    }
    if (from.epoch != producer.epoch) producer = {.epoch = from.epoch};
    producer.active_at = age_ms_;
    std::shift_right(producer.batches.begin(), producer.batches.end(), 1);
    producer.batches.front() = {from.sequence, static_cast<std::int32_t>(batch.offsets), *batch.offset};
    if (producer.kept < Producer::kBatchesKept) ++producer.kept;
    if (producers_ <= kProducersMax) return;
    // A flood of producers on one partition must not cost the others theirs.
    const auto count = [](const Map::value_type& one) { return one.second.producers.size(); };
    forget_oldest(std::ranges::max_element(partitions_, {}, count)->second);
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
    partition.end = std::max(partition.end, end);
    while (!partition.producers.empty()) forget_oldest(partition);
}

ByteBuffer Partitions::encode() const {
    ByteBuffer bytes;
    LittleEndianWriter out{bytes};
    out.u8(kPartitionsVersion);
    out.i64(age_ms_);
    out.i64(wall_ms_);
    out.u32(static_cast<std::uint32_t>(partitions_.size()));
    for (const auto& [name, partition] : partitions_) {
        put_topic_text(name, out);
        put_partition_spec(partition.spec, out);
        out.i64(partition.start.number());
        out.i64(partition.end.number());
        const bool omits = MR_MUTANT("topics.snapshot_without_producers");
        out.u32(omits ? 0 : static_cast<std::uint32_t>(partition.producers.size()));
        for (auto one = partition.producers.begin(); one != partition.producers.end() && !omits; ++one)
            put_producer(one->first, one->second, out);
    }
    return bytes;
}

Result<Partitions> Partitions::decode(ByteView bytes) {
    LittleEndianReader in{bytes};
    const std::uint8_t version = in.u8();
    if (version > kPartitionsVersion)
        return Error{ErrorCode::kUnsupported, std::string{kNewerVersionWrote} + "the partitions in the snapshot"};
    Partitions all;
    all.age_ms_ = take_topic_number(in);
    all.wall_ms_ = take_topic_number(in);
    for (std::uint32_t left = in.u32(); left > 0 && !in.failed(); --left) {
        std::string name = take_topic_text(in);
        if (!all.partitions_.empty() && name <= all.partitions_.rbegin()->first) in.fail();
        Partition& partition = all.partitions_[std::move(name)];
        partition.spec = take_partition_spec(in);
        partition.start = RecordOffset{take_topic_number(in)};
        partition.end = RecordOffset{take_topic_number(in)};
        if (partition.start > partition.end) in.fail();
        for (std::uint32_t producers = in.u32(); producers > 0 && !in.failed(); --producers)
            take_producer(in, partition);
        all.producers_ += partition.producers.size();
    }
    if (version == 0 || in.failed() || in.remaining() > 0)
        return Error{ErrorCode::kCorrupt, "the partitions in the snapshot are damaged"};
    return all;
}

bool Partitions::restore_segment(SegmentKey key, const std::string& name, const SegmentFrames& frames, bool sealed) {
    const auto partition = partitions_.find(frames.partition);
    if (partition == partitions_.end() || std::max(frames.end.offset, frames.start.offset) > partition->second.end)
        return false;
    list_segment(partition, key, name, sealed);
    return true;
}

bool Partitions::drop_unused() {
    const std::size_t before = partitions_.size();
    for (auto one = partitions_.begin(); one != partitions_.end();)
        one = one->second.segments.empty() ? erase(one) : std::next(one);
    return partitions_.size() < before;
}

}  // namespace millrace::container
