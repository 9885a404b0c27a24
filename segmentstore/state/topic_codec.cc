// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/state/topic_codec.h"

#include <bit>

namespace millrace::container {

namespace {

constexpr std::uint8_t kSettingCompacts = 1;
constexpr std::uint8_t kSettingDeletes = 2;
constexpr std::uint8_t kSettingLogAppendTime = 4;
constexpr std::uint8_t kSettingKafkaHash = 8;
constexpr std::uint8_t kSettingEnforcesHash = 16;
// In the number of a truncation: the rest of FrontTimes follows.
constexpr std::uint64_t kLongTruncation = std::uint64_t{1} << 63;

bool is_valid_range(const KeyRange& keys) { return keys.low >= 0 && keys.low < keys.high && keys.high <= 1; }

}  // namespace

std::int64_t take_topic_number(LittleEndianReader& in) {
    const std::int64_t number = in.i64();
    if (number >= 0 && number <= kTopicNumberMax) return number;
    in.fail();
    return 0;
}

TopicRole take_topic_role(LittleEndianReader& in) {
    const auto role = static_cast<TopicRole>(in.u8());
    if (role < TopicRole::kPartition || role > TopicRole::kFront) in.fail();
    return role;
}

void put_topic_text(const std::string& text, LittleEndianWriter& out) {
    out.u16(static_cast<std::uint16_t>(text.size()));
    out.bytes(as_bytes(text));
}

std::string take_topic_text(LittleEndianReader& in) { return std::string{as_text(in.bytes(in.u16()))}; }

void put_key_range(const KeyRange& keys, LittleEndianWriter& out) {
    out.u64(std::bit_cast<std::uint64_t>(keys.low));
    out.u64(std::bit_cast<std::uint64_t>(keys.high));
}

KeyRange take_key_range(LittleEndianReader& in) {
    const KeyRange keys{std::bit_cast<double>(in.u64()), std::bit_cast<double>(in.u64())};
    if (!is_valid_range(keys)) in.fail();
    return keys;
}

void put_topic_place(const TopicPlace& place, LittleEndianWriter& out) {
    out.i64(place.stored.number());
    out.i64(place.event.number());
    out.i64(place.offset.number());
    out.i64(place.stamp_ms);
}

TopicPlace take_topic_place(LittleEndianReader& in) {
    const TopicPlace place{StoredPosition{take_topic_number(in)}, EventPosition{take_topic_number(in)},
                           RecordOffset{take_topic_number(in)}, in.i64()};
    if (place.stamp_ms < kNoTimestamp) in.fail();
    return place;
}

void put_partition_settings(const PartitionSettings& settings, LittleEndianWriter& out) {
    out.i64(settings.version);
    out.u8(static_cast<std::uint8_t>(
        (settings.compacts ? kSettingCompacts : 0) | (settings.deletes ? kSettingDeletes : 0) |
        (settings.log_append_time ? kSettingLogAppendTime : 0) | (settings.kafka_hash ? kSettingKafkaHash : 0) |
        (settings.enforces_hash ? kSettingEnforcesHash : 0)));
    out.i32(settings.max_batch_bytes);
    for (const std::int64_t ms : {settings.retention_ms, settings.delete_retention_ms, settings.min_compaction_lag_ms,
                                  settings.max_compaction_lag_ms}) {
        out.i64(ms);
    }
}

PartitionSettings take_partition_settings(LittleEndianReader& in) {
    const std::int64_t version = in.i64();
    const std::uint8_t flags = in.u8();
    if (flags >= 2 * kSettingEnforcesHash) in.fail();
    return {.version = version,
            .compacts = (flags & kSettingCompacts) != 0,
            .deletes = (flags & kSettingDeletes) != 0,
            .log_append_time = (flags & kSettingLogAppendTime) != 0,
            .max_batch_bytes = in.i32(),
            .retention_ms = in.i64(),
            .delete_retention_ms = in.i64(),
            .min_compaction_lag_ms = in.i64(),
            .max_compaction_lag_ms = in.i64(),
            .kafka_hash = (flags & kSettingKafkaHash) != 0,
            .enforces_hash = (flags & kSettingEnforcesHash) != 0};
}

void put_partition_spec(const PartitionSpec& spec, LittleEndianWriter& out) {
    put_topic_text(spec.topic, out);
    out.u64(spec.topic_id);
    out.i32(spec.index);
    out.i64(spec.first_segment.value);
    put_key_range(spec.keys, out);
    put_key_range(spec.segment_keys, out);
    put_partition_settings(spec.settings, out);
}

PartitionSpec take_partition_spec(LittleEndianReader& in) {
    PartitionSpec spec{take_topic_text(in),        in.u64(),           in.i32(),
                       SegmentId{in.i64()},        take_key_range(in), take_key_range(in),
                       take_partition_settings(in)};
    if (!is_valid_spec(spec)) in.fail();
    return spec;
}

bool is_valid_spec(const PartitionSpec& spec) {
    return !spec.topic.empty() && spec.topic.size() <= kMaxTopicNameBytes && spec.index >= 0 &&
           spec.first_segment.value >= 0 && is_valid_range(spec.keys) && is_valid_range(spec.segment_keys);
}

void put_topic_creation(const TopicCreation& creation, LittleEndianWriter& out) {
    out.u8(static_cast<std::uint8_t>(creation.role));
    put_topic_place(creation.begin, out);
    if (creation.role == TopicRole::kPartition) put_partition_spec(creation.spec, out);
}

TopicCreation take_topic_creation(LittleEndianReader& in) {
    TopicCreation creation{.role = take_topic_role(in), .begin = take_topic_place(in)};
    if (creation.begin.stored != StoredPosition{0}) in.fail();
    if (creation.role == TopicRole::kPartition) creation.spec = take_partition_spec(in);
    return creation;
}

void put_topic_truncation(const TopicTruncation& truncation, LittleEndianWriter& out) {
    const FrontTimes& times = truncation.front_times;
    const bool is_long = times != FrontTimes{times.cleaned_ms, times.due_ms, times.skipped_until};
    out.u64(truncation.number | (is_long ? kLongTruncation : 0));
    put_topic_place(truncation.cut.frame, out);
    out.i64(truncation.cut.event.number());
    out.i64(truncation.cut.offset.number());
    out.u64(truncation.front.number());
    out.i64(truncation.front_times.cleaned_ms);
    out.i64(truncation.front_times.due_ms);
    out.i64(truncation.front_times.skipped_until.number());
    if (!is_long) return;
    out.i64(times.cleaned_from.number());
    out.i64(times.cleaned_until.number());
    out.u8(times.is_uncut ? 1 : 0);
    out.i64(times.hidden.expired_before.number());
    out.i64(times.hidden.deleted_before.number());
}

TopicTruncation take_topic_truncation(LittleEndianReader& in) {
    TopicTruncation truncation{
        in.u64(),
        {take_topic_place(in), EventPosition{take_topic_number(in)}, RecordOffset{take_topic_number(in)}},
        SegmentKey{in.u64()},
        {in.i64(), in.i64(), EventPosition{take_topic_number(in)}}};
    if ((truncation.number & kLongTruncation) == 0) return truncation;
    truncation.number &= ~kLongTruncation;
    FrontTimes& times = truncation.front_times;
    const FrontTimes shorter = times;
    times.cleaned_from = EventPosition{take_topic_number(in)};
    times.cleaned_until = EventPosition{take_topic_number(in)};
    const std::uint8_t uncut = in.u8();
    times.is_uncut = uncut == 1;
    times.hidden = {RecordOffset{take_topic_number(in)}, RecordOffset{take_topic_number(in)}};
    if (uncut > 1 || times.cleaned_from > times.cleaned_until || times == shorter) in.fail();
    return truncation;
}

void put_transaction_name(const TransactionName& name, LittleEndianWriter& out) {
    out.i64(name.producer);
    out.u16(static_cast<std::uint16_t>(name.epoch));
    out.i64(name.number);
}

TransactionName take_transaction_name(LittleEndianReader& in) {
    const TransactionName name{in.i64(), static_cast<std::int16_t>(in.u16()), in.i64()};
    if (!is_valid_name(name)) in.fail();
    return name;
}

bool is_valid_name(const TransactionName& name) { return name.producer >= 0 && name.epoch >= 0 && name.number >= 0; }

void put_partition_change(const PartitionChange& change, LittleEndianWriter& out) {
    out.u8(static_cast<std::uint8_t>(change.kind));
    out.u64(change.number);
    if (change.kind < PartitionChange::Kind::kRaise) {
        put_transaction_name(change.transaction, out);
        return out.i32(change.timeout_ms);
    }
    out.i64(change.start.number());
    out.i64(change.end.number());
    put_topic_text(change.note, out);
}

PartitionChange take_partition_change(LittleEndianReader& in) {
    using Kind = PartitionChange::Kind;
    PartitionChange change{static_cast<Kind>(in.u8()), in.u64()};
    if (change.kind >= Kind::kRaise) {
        change.start = RecordOffset{take_topic_number(in)};
        change.end = RecordOffset{take_topic_number(in)};
        change.note = take_topic_text(in);
    } else {
        change.transaction = take_transaction_name(in);
        change.timeout_ms = in.i32();
    }
    if (change.kind < Kind::kBegin || change.kind > Kind::kOweGap || change.timeout_ms < 0 ||
        change.start > change.end || change.note.size() > PartitionChange::kNoteBytesMax) {
        in.fail();
    }
    return change;
}

}  // namespace millrace::container
