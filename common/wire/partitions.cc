// SPDX-License-Identifier: Apache-2.0
#include "common/wire/partitions.h"

#include <bit>

#include "common/base/binary.h"
#include "common/base/error_reasons.h"
#include "common/wire/partition_query.h"
#include "common/wire/utf.h"

namespace millrace::wire {
namespace {

constexpr std::uint8_t kPartitionLayout = 1;
enum PartitionFlag : std::uint8_t {
    kCompactsFlag = 1,
    kDeletesFlag = 2,
    kLogAppendTimeFlag = 4,
    kKafkaHashFlag = 8,
    kEnforcesHashFlag = 16,
    kAllFlags = 31
};

void put_text(const std::string& text, ByteBuffer& out) {
    const std::size_t begin = out.size();
    out.resize(begin + utf_size_bound(text));
    out.resize(static_cast<std::size_t>(encode_utf(text, out.data() + begin) - out.data()));
}

std::string take_text(BigEndianReader& in) {
    std::string text;
    const ByteView raw = in.bytes(in.u16());
    if (!in.failed() && !decode_utf(raw, text)) in.fail();
    return text;
}

KeyRange take_keys(BigEndianReader& in) {
    const KeyRange keys{std::bit_cast<double>(in.u64()), std::bit_cast<double>(in.u64())};
    if (!(keys.low >= 0.0 && keys.low < keys.high && keys.high <= 1.0)) in.fail();
    return keys;
}

// Writes what all requests begin with, and then calls `put_rest`.
void put_partition_frame(const auto& message, ByteBuffer& buffer, const auto& put_rest) {
    BigEndianWriter out{buffer};
    out.i32(static_cast<std::int32_t>(message.kType));
    out.i32(0);
    const std::size_t begin = out.size();
    out.u8(kPartitionLayout);
    out.i64(message.request_id);
    put_text(message.segment, buffer);
    put_text(message.delegation_token, buffer);
    put_rest(out);
    out.patch_u32(begin - 4, static_cast<std::uint32_t>(out.size() - begin));
}

void put_partition_settings(const PartitionSettings& settings, BigEndianWriter& out) {
    out.i64(settings.version);
    out.u8(static_cast<std::uint8_t>((settings.compacts ? kCompactsFlag : 0) | (settings.deletes ? kDeletesFlag : 0) |
                                     (settings.log_append_time ? kLogAppendTimeFlag : 0) |
                                     (settings.kafka_hash ? kKafkaHashFlag : 0) |
                                     (settings.enforces_hash ? kEnforcesHashFlag : 0)));
    out.i32(settings.max_batch_bytes);
    out.i64(settings.retention_ms);
    out.i64(settings.delete_retention_ms);
    out.i64(settings.min_compaction_lag_ms);
    out.i64(settings.max_compaction_lag_ms);
}

Result<void> take_partition_layout(BigEndianReader& in) {
    const std::uint8_t layout = in.u8();
    if (layout > kPartitionLayout) {
        return Error{ErrorCode::kUnsupported, "a request for a partition has version " + std::to_string(layout) +
                                                  kThisOneKnows + std::to_string(kPartitionLayout)};
    }
    if (layout == 0) in.fail();
    return ok();
}

Result<UpdatePartition> take_partition_request(BigEndianReader& in) {
    MR_TRY_VOID(take_partition_layout(in));
    UpdatePartition message{in.i64(), take_text(in), take_text(in), {.version = in.i64()}};
    PartitionSettings& settings = message.settings;
    const std::uint8_t flags = in.u8();
    settings.compacts = (flags & kCompactsFlag) != 0;
    settings.deletes = (flags & kDeletesFlag) != 0;
    settings.log_append_time = (flags & kLogAppendTimeFlag) != 0;
    settings.kafka_hash = (flags & kKafkaHashFlag) != 0;
    settings.enforces_hash = (flags & kEnforcesHashFlag) != 0;
    settings.max_batch_bytes = in.i32();
    settings.retention_ms = in.i64();
    settings.delete_retention_ms = in.i64();
    settings.min_compaction_lag_ms = in.i64();
    settings.max_compaction_lag_ms = in.i64();
    if (flags > kAllFlags || settings.version < 0 || settings.max_batch_bytes < 0 || settings.retention_ms < -1 ||
        settings.delete_retention_ms < 0 || settings.min_compaction_lag_ms < 0 ||
        settings.max_compaction_lag_ms < settings.min_compaction_lag_ms) {
        in.fail();
    }
    return message;
}

Error malformed_partition_request(const char* name) {
    return {ErrorCode::kBadRequest, std::string{name} + " is cut short or malformed"};
}

}  // namespace

void encode(const CreatePartitionSegment& message, ByteBuffer& out) {
    const PartitionSpec& partition = message.partition;
    put_partition_frame(message, out, [&](BigEndianWriter& rest) {
        put_partition_settings(partition.settings, rest);
        rest.i64(message.rollover_size_bytes);
        put_text(partition.topic, out);
        rest.u64(partition.topic_id);
        rest.i32(partition.index);
        rest.i64(partition.first_segment.value);
        for (const KeyRange& keys : {partition.keys, partition.segment_keys}) {
            rest.u64(std::bit_cast<std::uint64_t>(keys.low));
            rest.u64(std::bit_cast<std::uint64_t>(keys.high));
        }
        rest.i64(partition.first_offset);
        rest.u8(static_cast<std::uint8_t>(message.scale_type));
        rest.i32(message.target_rate);
    });
}

void encode(const UpdatePartition& message, ByteBuffer& out) {
    put_partition_frame(message, out, [&](BigEndianWriter& rest) { put_partition_settings(message.settings, rest); });
}

void encode(const QueryPartition& message, ByteBuffer& out) {
    put_partition_frame(message, out, [&query = message.query](BigEndianWriter& rest) {
        rest.u8(static_cast<std::uint8_t>(query.kind));
        rest.i64(query.number);
        rest.i64(query.horizon);
    });
}

Result<CreatePartitionSegment> decode_create_partition_segment(ByteView payload) {
    BigEndianReader in{payload};
    MR_TRY(UpdatePartition head, take_partition_request(in));
    CreatePartitionSegment message{
        head.request_id,
        std::move(head.segment),
        std::move(head.delegation_token),
        in.i64(),
        {take_text(in), in.u64(), in.i32(), SegmentId{in.i64()}, take_keys(in), take_keys(in), head.settings, in.i64()},
        static_cast<std::int8_t>(in.u8()),
        in.i32()};
    const PartitionSpec& partition = message.partition;
    if (in.failed() || message.rollover_size_bytes < 0 || !check_topic_name(partition.topic) ||
        partition.topic_id == 0 || partition.index < 0 || partition.index >= kMaxPartitions ||
        partition.first_segment.value < 0 || partition.first_offset < 0 ||
        partition.first_offset > kOffsetAfterPrelude || partition.segment_keys.low < partition.keys.low ||
        partition.segment_keys.high > partition.keys.high) {
        return malformed_partition_request("CreatePartitionSegment");
    }
    return message;
}

Result<UpdatePartition> decode_update_partition(ByteView payload) {
    BigEndianReader in{payload};
    MR_TRY(UpdatePartition message, take_partition_request(in));
    if (in.failed()) return malformed_partition_request("UpdatePartition");
    return message;
}

Result<QueryPartition> decode_query_partition(ByteView payload) {
    using Kind = PartitionQuery::Kind;
    BigEndianReader in{payload};
    MR_TRY_VOID(take_partition_layout(in));
    QueryPartition message{in.i64(), take_text(in), take_text(in), {Kind{in.u8()}, in.i64(), in.i64()}};
    const PartitionQuery& query = message.query;
    const bool is_known = (query.kind >= Kind::kStart && query.kind <= Kind::kFirstKept) ||
                          (query.kind >= Kind::kDelete && query.kind <= Kind::kDivert);
    if (in.failed() || !is_known || query.number < 0 || query.horizon < 0)
        return malformed_partition_request("QueryPartition");
    return message;
}

}  // namespace millrace::wire
