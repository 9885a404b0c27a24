// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/state/operation.h"

#include <algorithm>

#include "common/base/binary.h"
#include "common/base/crc32c.h"
#include "common/base/crc32c_pieces.h"
#include "common/base/error_reasons.h"
#include "segmentstore/state/shelf_format.h"
#include "segmentstore/state/topic_codec.h"

namespace millrace::container {

namespace {

constexpr std::size_t kChecksumAt = 5;

// Covers the whole head except the checksum field.
std::uint32_t operation_checksum(ByteView head) {
    return crc32c(head.subspan(kOperationHeaderBytes), crc32c(head.first(kChecksumAt)));
}

constexpr std::size_t kRunBytes = 32;

void encode_merge(const MergeSegment& merge, LittleEndianWriter& out) {
    out.u64(merge.target.number());
    out.i64(merge.offset);
    out.u64(merge.source.number());
    out.i64(merge.length);
    out.u32(static_cast<std::uint32_t>(merge.attributes.size()));
    for (const auto& [id, value] : merge.attributes) {
        out.bytes(id.bytes);
        out.i64(value);
    }
}

MergeSegment decode_merge(LittleEndianReader& in) {
    MergeSegment merge;
    merge.target = SegmentKey{in.u64()};
    merge.offset = in.i64();
    merge.source = SegmentKey{in.u64()};
    merge.length = in.i64();
    for (std::uint32_t left = in.u32(); left > 0 && !in.failed(); --left) {
        auto& [id, value] = merge.attributes.emplace_back();
        std::ranges::copy(in.bytes(id.bytes.size()), id.bytes.begin());
        value = in.i64();
    }
    return merge;
}

Error operation_corrupt(std::string detail) { return {ErrorCode::kCorrupt, std::move(detail)}; }

std::uint8_t stored_type(const Operation& operation) {
    if (const auto* append = std::get_if<Append>(&operation.what))
        return append->joined ? kJoinedAppendType : static_cast<std::uint8_t>(OperationType::kAppend);
    const auto* planned = std::get_if<ObjectPlanned>(&operation.what);
    if (planned != nullptr && planned->aside) return kPlannedAsideType;
    const auto* tiered = std::get_if<WindowTiered>(&operation.what);
    if (tiered != nullptr && (tiered->tried_compression ||
                              std::ranges::any_of(tiered->runs, [](const auto& run) { return run.packed > 0; })))
        return kCompressedWindowType;
    if (tiered != nullptr && tiered->side_object != ObjectId{}) return kSplitWindowType;
    const auto* create = std::get_if<CreateSegment>(&operation.what);
    if (create != nullptr && create->topic) return kTopicCreationType;
    const auto* truncate = std::get_if<TruncateSegment>(&operation.what);
    if (truncate != nullptr && truncate->topic) return kTopicTruncationType;
    if (std::holds_alternative<ConfigurePartition>(operation.what))
        return static_cast<std::uint8_t>(OperationType::kConfigurePartition);
    if (std::holds_alternative<ChangePartition>(operation.what))
        return static_cast<std::uint8_t>(OperationType::kChangePartition);
    return static_cast<std::uint8_t>(operation.what.index() + 1);
}

OperationType type_of_stored(std::uint8_t type) {
    if (type == kJoinedAppendType) return OperationType::kAppend;
    if (type == kPlannedAsideType) return OperationType::kObjectPlanned;
    if (type == kTopicCreationType) return OperationType::kCreateSegment;
    if (type == kTopicTruncationType) return OperationType::kTruncateSegment;
    if (type == kSplitWindowType || type == kCompressedWindowType) return OperationType::kWindowTiered;
    return static_cast<OperationType>(type);
}

// Each later form of a window has the fields of the earlier ones.
void encode_window(const WindowTiered& tiered, std::uint8_t type, LittleEndianWriter& out) {
    write_object_id(tiered.object, out);
    if (type >= kSplitWindowType) write_object_id(tiered.side_object, out);
    if (type >= kCompressedWindowType) out.u8(tiered.tried_compression ? 1 : 0);
    out.u64(tiered.cursor.index.number());
    out.u64(tiered.cursor.lsn.number());
    out.u32(static_cast<std::uint32_t>(tiered.runs.size()));
    for (const WindowTiered::Run& run : tiered.runs) {
        out.u64(run.segment.number());
        out.i64(run.offset);
        out.u64(run.position);
        out.u32(run.length);
        out.u32(run.crc);
        if (type >= kSplitWindowType) out.u8(run.aside ? 1 : 0);
        if (type >= kCompressedWindowType) out.u32(run.packed);
    }
}

// The caller checks whether `in` has failed.
Result<WindowTiered> decode_window(std::uint8_t type, LittleEndianReader& in) {
    const bool has_side = type >= kSplitWindowType;
    const bool has_packed = type >= kCompressedWindowType;
    const auto flag = [&in] {
        const std::uint8_t value = in.u8();
        if (value > 1) in.fail();
        return value == 1;
    };
    WindowTiered tiered;
    tiered.object = read_object_id(in);
    if (has_side) tiered.side_object = read_object_id(in);
    if (has_side && (tiered.object == ObjectId{} || (!has_packed && tiered.side_object == ObjectId{}))) in.fail();
    tiered.tried_compression = has_packed && flag();
    tiered.cursor.index = log::Index{in.u64()};
    tiered.cursor.lsn = Lsn{in.u64()};
    const std::uint32_t runs = in.u32();
    if (runs != in.remaining() / (kRunBytes + (has_side ? 1 : 0) + (has_packed ? 4 : 0)))
        return operation_corrupt("a tiered window has a wrong number of runs");
    tiered.runs.resize(runs);
    bool needs_form = tiered.tried_compression;
    for (WindowTiered::Run& run : tiered.runs) {
        run = {SegmentKey{in.u64()},     in.i64(), in.u64(), in.u32(), in.u32(), has_side && flag(),
               has_packed ? in.u32() : 0};
        if ((run.aside && tiered.side_object == ObjectId{}) || (run.packed > 0 && run.packed >= run.length)) in.fail();
        needs_form = needs_form || run.packed > 0;
    }
    if (needs_form != has_packed) in.fail();
    return tiered;
}

}  // namespace

void encode_operation(const Operation& operation, std::span<const Bytes> data, ByteBuffer& head) {
    std::size_t data_bytes = 0;
    for (const Bytes& piece : data) data_bytes += piece.size();
    const std::uint32_t of_head = encode_operation_head(operation, data_bytes, head);
    set_operation_checksum(head, crc32c_of_pieces(data, of_head));
}

std::uint32_t encode_operation_head(const Operation& operation, std::size_t data_bytes, ByteBuffer& head) {
    MR_CHECK(head.empty());
    LittleEndianWriter out{head};
    out.u8(stored_type(operation));
    out.u32(0);  // total length
    out.u32(0);  // checksum
    out.i64(operation.wall_ms);
    if (const auto* create = std::get_if<CreateSegment>(&operation.what)) {
        MR_CHECK(!create->name.empty() && create->name.size() <= kMaxSegmentNameBytes);
        out.u64(create->segment.number());
        out.i32(create->policy.target_rate);
        out.i8(create->policy.scale_type);
        out.i64(create->policy.rollover_size_bytes);
        out.u16(static_cast<std::uint16_t>(create->name.size()));
        out.bytes(as_bytes(create->name));
        if (create->topic) put_topic_creation(*create->topic, out);
    } else if (const auto* append = std::get_if<Append>(&operation.what)) {
        out.u64(append->segment.number());
        out.i64(append->offset);
        out.bytes(append->writer.bytes);
        out.i64(append->event_number);
        out.i32(append->event_count);
    } else if (const auto* seal = std::get_if<SealSegment>(&operation.what)) {
        out.u64(seal->segment.number());
        out.i64(seal->length);
    } else if (const auto* remove = std::get_if<DeleteSegment>(&operation.what)) {
        out.u64(remove->segment.number());
    } else if (const auto* truncate = std::get_if<TruncateSegment>(&operation.what)) {
        out.u64(truncate->segment.number());
        if (truncate->topic)
            put_topic_truncation(*truncate->topic, out);
        else
            out.i64(truncate->start_offset);
    } else if (const auto* set = std::get_if<SetAttribute>(&operation.what)) {
        out.u64(set->segment.number());
        out.bytes(set->attribute.bytes);
        out.i64(set->value);
    } else if (const auto* planned = std::get_if<ObjectPlanned>(&operation.what)) {
        write_object_id(planned->object, out);
        if (!planned->aside) out.u8(planned->snapshot ? 1 : 0);
    } else if (const auto* merge = std::get_if<MergeSegment>(&operation.what)) {
        encode_merge(*merge, out);
    } else if (const auto* configure = std::get_if<ConfigurePartition>(&operation.what)) {
        out.u64(configure->segment.number());
        put_partition_settings(configure->settings, out);
    } else if (const auto* changing = std::get_if<ChangePartition>(&operation.what)) {
        out.u64(changing->segment.number());
        put_partition_change(changing->change, out);
    } else {
        encode_window(std::get<WindowTiered>(operation.what), stored_type(operation), out);
    }
    const std::size_t total = head.size() + data_bytes;
    MR_CHECK(total <= kMaxOperationBytes);
    MR_CHECK(total == head.size() || std::holds_alternative<Append>(operation.what));
    out.patch_u32(1, static_cast<std::uint32_t>(total));
    return operation_checksum(head.view());
}

void set_operation_checksum(ByteBuffer& head, std::uint32_t checksum) {
    LittleEndianWriter{head}.patch_u32(kChecksumAt, checksum);
}

Result<OperationHeader> decode_operation_header(ByteView bytes) {
    if (bytes.size() < kOperationHeaderBytes) return operation_corrupt("an operation is cut inside its header");
    LittleEndianReader in{bytes};
    OperationHeader header;
    header.type = in.u8();
    header.total_bytes = in.u32();
    header.checksum = in.u32();
    if (header.total_bytes < kOperationHeaderBytes || header.total_bytes > kMaxOperationBytes) {
        return operation_corrupt("an operation of type " + std::to_string(header.type) + " claims " +
                                 std::to_string(header.total_bytes) + " bytes");
    }
    return header;
}

Result<DecodedOperation> decode_operation(ByteView bytes) {
    MR_TRY(const OperationHeader header, decode_operation_header(bytes));
    if (header.total_bytes != bytes.size()) return operation_corrupt("an operation's length does not match its bytes");
    if (operation_checksum(bytes) != header.checksum) {
        return operation_corrupt("an operation's checksum does not match its bytes");
    }
    LittleEndianReader in{bytes.subspan(kOperationHeaderBytes)};
    DecodedOperation decoded;
    decoded.operation.wall_ms = in.i64();
    bool has_data = false;
    switch (type_of_stored(header.type)) {
        case OperationType::kCreateSegment: {
            CreateSegment create;
            create.segment = SegmentKey{in.u64()};
            create.policy.target_rate = in.i32();
            create.policy.scale_type = in.i8();
            create.policy.rollover_size_bytes = in.i64();
            const std::size_t name_bytes = in.u16();
            if (name_bytes == 0 || name_bytes > kMaxSegmentNameBytes) {
                return operation_corrupt("a segment's name has " + std::to_string(name_bytes) + " bytes");
            }
            create.name = as_text(in.bytes(name_bytes));
            if (header.type == kTopicCreationType) create.topic = take_topic_creation(in);
            decoded.operation.what = std::move(create);
            break;
        }
        case OperationType::kAppend: {
            Append append;
            append.segment = SegmentKey{in.u64()};
            append.offset = in.i64();
            const ByteView writer = in.bytes(append.writer.bytes.size());
            if (!writer.empty()) std::memcpy(append.writer.bytes.data(), writer.data(), writer.size());
            append.event_number = in.i64();
            append.event_count = in.i32();
            append.joined = header.type == kJoinedAppendType;
            decoded.operation.what = append;
            has_data = true;
            break;
        }
        case OperationType::kSealSegment: {
            SealSegment seal;
            seal.segment = SegmentKey{in.u64()};
            seal.length = in.i64();
            decoded.operation.what = seal;
            break;
        }
        case OperationType::kDeleteSegment:
            decoded.operation.what = DeleteSegment{SegmentKey{in.u64()}};
            break;
        case OperationType::kTruncateSegment: {
            TruncateSegment truncate;
            truncate.segment = SegmentKey{in.u64()};
            if (header.type == kTopicTruncationType) truncate.topic = take_topic_truncation(in);
            truncate.start_offset = truncate.topic ? truncate.topic->cut.frame.stored.number() : in.i64();
            decoded.operation.what = truncate;
            break;
        }
        case OperationType::kSetAttribute: {
            SetAttribute set;
            set.segment = SegmentKey{in.u64()};
            const ByteView attribute = in.bytes(set.attribute.bytes.size());
            if (!attribute.empty()) std::memcpy(set.attribute.bytes.data(), attribute.data(), attribute.size());
            set.value = in.i64();
            decoded.operation.what = set;
            break;
        }
        case OperationType::kObjectPlanned: {
            ObjectPlanned planned;
            planned.object = read_object_id(in);
            planned.aside = header.type == kPlannedAsideType;
            const std::uint8_t snapshot = planned.aside ? 0 : in.u8();
            if (snapshot > 1) return operation_corrupt("an object of unknown kind is planned");
            planned.snapshot = snapshot == 1;
            decoded.operation.what = planned;
            break;
        }
        case OperationType::kWindowTiered: {
            MR_TRY(decoded.operation.what, decode_window(header.type, in));
            break;
        }
        case OperationType::kMergeSegment:
            decoded.operation.what = decode_merge(in);
            break;
        case OperationType::kConfigurePartition:
            decoded.operation.what = ConfigurePartition{SegmentKey{in.u64()}, take_partition_settings(in)};
            break;
        case OperationType::kChangePartition:
            decoded.operation.what = ChangePartition{SegmentKey{in.u64()}, take_partition_change(in)};
            break;
        default:
            return Error{ErrorCode::kUnsupported, "operation type " + std::to_string(header.type) + " is unknown; " +
                                                      kNewerVersionWrote + "this log"};
    }
    if (in.failed() || (!has_data && in.remaining() != 0)) {
        return operation_corrupt("an operation of type " + std::to_string(header.type) + " has " +
                                 std::to_string(bytes.size()) + " bytes, which is not its layout");
    }
    decoded.data_begin = bytes.size() - in.remaining();
    return decoded;
}

std::optional<AppendHead> peek_append(ByteView bytes) {
    if (bytes.size() < kAppendHeadBytes) return std::nullopt;
    LittleEndianReader in{bytes};
    if (type_of_stored(in.u8()) != OperationType::kAppend) return std::nullopt;
    AppendHead head;
    head.total_bytes = in.u32();
    in.bytes(4 + 8);
    head.segment = SegmentKey{in.u64()};
    head.offset = in.i64();
    if (head.total_bytes < kAppendHeadBytes || head.total_bytes > kMaxOperationBytes) return std::nullopt;
    return head;
}

}  // namespace millrace::container
