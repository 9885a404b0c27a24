// SPDX-License-Identifier: Apache-2.0
//
// The part of Partitions that makes and reads the bytes of a snapshot (docs/formats/topics.md, "Snapshots").
#include <algorithm>

#include "common/base/error_reasons.h"
#include "common/model/offset_gap.h"
#include "common/runtime/mutant.h"
#include "segmentstore/state/partitions.h"
#include "segmentstore/state/topic_codec.h"

namespace millrace::container {

namespace {

// Version 2 adds the gaps.
constexpr std::uint8_t kPartitionsVersion = 2;
// This shares a byte with the number of gaps.
constexpr std::uint8_t kOwesGap = 0x80;
// These share a byte with the number of a producer's batches.
constexpr std::uint8_t kHasTransaction = 0x40;
constexpr std::uint8_t kHasCommitted = 0x80;

void put_producer(std::int64_t id, const Producer& producer, LittleEndianWriter& out) {
    out.i64(id);
    out.u16(static_cast<std::uint16_t>(producer.epoch));
    out.i64(producer.active_at);
    out.u8(static_cast<std::uint8_t>(producer.kept | (producer.transaction >= 0 ? kHasTransaction : 0) |
                                     (producer.has_committed ? kHasCommitted : 0)));
    if (producer.transaction >= 0) out.i64(producer.transaction);
    for (const Producer::Batch& batch : std::span{producer.batches}.first(producer.kept)) {
        out.i32(batch.sequence);
        out.i32(batch.offsets);
        out.i64(batch.first.number());
    }
}

void take_producer(LittleEndianReader& in, Partition& partition) {
    const std::int64_t id = in.i64();
    Producer producer{.epoch = static_cast<std::int16_t>(in.u16()), .active_at = take_topic_number(in)};
    const std::uint8_t flags = in.u8();
    producer.kept = flags % kHasTransaction;
    producer.has_committed = (flags & kHasCommitted) != 0;
    const bool has_transaction = (flags & kHasTransaction) != 0;
    if (has_transaction) producer.transaction = in.i64();
    const bool is_next = partition.producers.empty() ? id >= 0 : id > partition.producers.rbegin()->first;
    if (!is_next || (has_transaction ? producer.transaction < 0 : producer.kept == 0) ||
        producer.kept > Producer::kBatchesKept) {
        return in.fail();
    }
    for (Producer::Batch& batch : std::span{producer.batches}.first(producer.kept)) {
        batch = {in.i32(), in.i32(), RecordOffset{take_topic_number(in)}};
        if (batch.offsets < 1 || batch.offsets > partition.end - batch.first) in.fail();
    }
    partition.producers.emplace_hint(partition.producers.end(), id, producer);
    partition.by_activity.emplace(producer.active_at, id);
}

void put_open_transaction(const OpenTransaction& transaction, LittleEndianWriter& out) {
    put_transaction_name(transaction.name, out);
    out.i64(transaction.begun_ms);
    out.i32(transaction.timeout_ms);
    out.u64(transaction.horizon.number());
    out.i64(transaction.first.number());
    out.u8(static_cast<std::uint8_t>(transaction.parts.size()));
    for (const OpenTransaction::Part& part : transaction.parts) {
        out.u64(part.segment.number());
        out.i64(part.first.number());
        out.i64(part.event_bytes);
    }
}

void take_open_transaction(LittleEndianReader& in, Partition& partition) {
    OpenTransaction transaction{take_transaction_name(in), take_topic_number(in), in.i32(), SegmentKey{in.u64()},
                                RecordOffset{in.i64()}};
    for (std::uint8_t left = in.u8(); left > 0 && !in.failed(); --left)
        transaction.parts.push_back(
            {SegmentKey{in.u64()}, StoredPosition{take_topic_number(in)}, take_topic_number(in)});
    const std::int64_t id = transaction.name.producer;
    const auto producer = partition.producers.find(id);
    if (producer == partition.producers.end() || transaction.timeout_ms < 0 || transaction.first < RecordOffset{-1} ||
        transaction.first >= partition.end ||
        (!partition.transactions.empty() && id <= partition.transactions.rbegin()->first)) {
        return in.fail();
    }
    partition.by_activity.erase({producer->second.active_at, id});
    partition.transactions.emplace(id, std::move(transaction));
}

void take_gaps(LittleEndianReader& in, Partition& partition) {
    std::vector<std::int64_t>& gaps = partition.gaps;
    const std::size_t count = in.u8();
    partition.owes_gap = count >= kOwesGap;
    gaps.resize(2 * (count % kOwesGap));
    for (std::int64_t& bound : gaps) bound = take_topic_number(in);
    if (std::ssize(gaps) > kGapBoundsMax || !std::ranges::is_sorted(gaps) ||
        (!gaps.empty() && gaps.back() > partition.end.number()))
        in.fail();
}

std::uint8_t version_for(const Partitions& partitions) {
    const auto has_gaps = [](const auto& one) { return !one.second.gaps.empty() || one.second.owes_gap; };
    return std::ranges::any_of(partitions.all(), has_gaps) ? kPartitionsVersion : 1;
}

}  // namespace

ByteBuffer Partitions::encode() const {
    ByteBuffer bytes;
    LittleEndianWriter out{bytes};
    const std::uint8_t version = version_for(*this);
    out.u8(version);
    out.i64(age_ms_);
    out.i64(wall_ms_);
    out.u32(static_cast<std::uint32_t>(partitions_.size()));
    for (const auto& [name, partition] : partitions_) {
        put_topic_text(name, out);
        put_partition_spec(partition.spec, out);
        out.i64(partition.start.number());
        out.i64(partition.end.number());
        out.u64(partition.changes);
        put_topic_text(partition.note, out);
        if (version > 1)
            out.u8(static_cast<std::uint8_t>(partition.gaps.size() / 2 + (partition.owes_gap ? kOwesGap : 0)));
        for (const std::int64_t bound : partition.gaps) out.i64(bound);
        const bool omits = MR_MUTANT("topics.snapshot_without_producers") && partition.transactions.empty();
        out.u32(omits ? 0 : static_cast<std::uint32_t>(partition.producers.size()));
        for (auto one = partition.producers.begin(); one != partition.producers.end() && !omits; ++one)
            put_producer(one->first, one->second, out);
        out.u16(static_cast<std::uint16_t>(partition.transactions.size()));
        for (const auto& [id, transaction] : partition.transactions) put_open_transaction(transaction, out);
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
        partition.changes = in.u64();
        partition.note = take_topic_text(in);
        if (version > 1) take_gaps(in, partition);
        if (partition.start > partition.end || partition.note.size() > PartitionChange::kNoteBytesMax) in.fail();
        for (std::uint32_t producers = in.u32(); producers > 0 && !in.failed(); --producers)
            take_producer(in, partition);
        for (std::uint16_t transactions = in.u16(); transactions > 0 && !in.failed(); --transactions)
            take_open_transaction(in, partition);
        all.producers_ += partition.producers.size();
    }
    if (version != version_for(all) || in.failed() || in.remaining() > 0)
        return Error{ErrorCode::kCorrupt, "the partitions in the snapshot are damaged"};
    return all;
}

}  // namespace millrace::container
