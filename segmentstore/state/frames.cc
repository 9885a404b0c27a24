// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/state/frames.h"

#include <algorithm>
#include <string>
#include <utility>

#include "common/base/binary.h"
#include "common/base/error_reasons.h"
#include "common/base/varint.h"
#include "segmentstore/state/index_entry.h"

namespace millrace::container {

namespace {

constexpr std::uint8_t kRecordFrameVersion = 1;
// The version, the timestamp, the lengths of key and value, and the number of headers.
constexpr std::int64_t kRecordHeadBytes = 1 + 8 + 4 + 4 + 4;
constexpr std::uint16_t kBatchFrameVersion = 1;
constexpr std::uint16_t kCleanedBatchVersion = 2;
constexpr std::uint8_t kPositionsVersion = 1;
constexpr std::size_t kPositionsHeadBytes = kFramePrefixBytes + 1 + 8;
constexpr std::uint8_t kEndFrameVersion = 1;
constexpr std::int64_t kEndFrameBytes = 69;
// Two of Kafka's attributes.
constexpr std::uint16_t kTransactionalBatch = 0x10;
constexpr std::uint16_t kControlBatch = 0x20;
// A run of events ends here, so that a large append gets marks too.
constexpr std::int64_t kEventRunBytes = 64 * 1024;
constexpr std::int64_t kPrefixLength = kFramePrefixBytes;

Error bad_frame(const std::string& what) { return {ErrorCode::kCorrupt, what + " is cut short or malformed"}; }

Error newer_frame(const std::string& what) { return {ErrorCode::kUnsupported, kNewerVersionWrote + what}; }

Result<void> check_frame_version(const char* frame, std::uint32_t version, std::uint32_t known) {
    if (version > known) return newer_frame(std::string{frame} + " of version " + std::to_string(version));
    return version == known ? ok() : bad_frame(frame);
}

FrameHead event_head(std::int64_t bytes) {
    FrameHead head;
    static_cast<FrameSum&>(head) = {bytes, bytes, 1, kNoTimestamp, true};
    head.records = 1;
    return head;
}

Result<void> parse_record_head(BigEndianReader& in, FrameHead& head) {
    MR_TRY_VOID(check_frame_version("a record", in.u8(), kRecordFrameVersion));
    head.greatest_ms = in.i64();
    const std::int64_t key = in.i32();
    const std::int64_t value = in.i32();
    const std::int64_t headers = in.i32();
    const std::int64_t payload = head.stored_bytes - kPrefixLength;
    head.event_bytes = kPrefixLength + std::max<std::int64_t>(value, 0);
    head.offsets = head.records = 1;
    const std::int64_t least =
        kRecordHeadBytes + std::max<std::int64_t>(key, 0) + headers * 8 + head.event_bytes - kPrefixLength;
    if (in.failed() || head.greatest_ms < kNoTimestamp || key < -1 || value < -1 || headers < 0 || least > payload ||
        payload > std::int64_t{kRecordPayloadBytesMax}) {
        return bad_frame("a record");
    }
    return ok();
}

Piece piece_of(unsigned number, BigEndianReader& in) {
    if (number > static_cast<unsigned>(Piece::kLater)) in.fail();
    return static_cast<Piece>(number);
}

Result<void> parse_batch_head(BigEndianReader& in, FrameHead& head) {
    const std::uint16_t piece = in.u16();
    const std::uint16_t version = in.u16();
    const bool is_cleaned = version == kCleanedBatchVersion;
    if (!is_cleaned) MR_TRY_VOID(check_frame_version("a batch", version, kBatchFrameVersion));
    head.piece = piece_of(piece, in);
    head.event_bytes = in.i32();
    head.offset = RecordOffset{in.i64()};
    const std::int64_t length = in.i32();  // of the bytes that follow this field
    in.u32();                              // the leader's epoch
    const std::uint8_t format = in.u8();
    in.u32();  // the checksum
    const std::uint16_t attributes = in.u16();
    head.offsets = std::int64_t{in.i32()} + 1;
    in.i64();  // the first timestamp
    head.greatest_ms = std::max(in.i64(), kNoTimestamp);
    head.producer = {in.i64(), static_cast<std::int16_t>(in.u16()), in.i32()};
    head.records = in.i32();
    if (in.failed() || format != 2 || length + 12 + std::int64_t{kBatchBeginsAt} != head.stored_bytes ||
        head.offsets < 1 || head.offsets > INT32_MAX || head.records < 0 || head.records > head.offsets ||
        (is_cleaned || head.records == 0 ? head.event_bytes != 0 : head.event_bytes < kPrefixLength * head.records)) {
        return bad_frame("a batch");
    }
    if ((attributes & kControlBatch) != 0) return newer_frame("a control batch");
    if ((attributes & kTransactionalBatch) == 0) return ok();
    head.pending_bytes = std::exchange(head.event_bytes, 0);
    return head.producer.id < 0 || head.pending_bytes == 0 ? bad_frame("a transactional batch") : ok();
}

Result<void> parse_end_head(BigEndianReader& in, FrameHead& head) {
    MR_TRY_VOID(check_frame_version("the end of a transaction", in.u8(), kEndFrameVersion));
    const std::uint8_t outcome = in.u8();
    head.commits = outcome == 1;
    head.piece = piece_of(in.u8(), in);
    head.offset = RecordOffset{in.i64()};
    head.offsets = 1;
    head.stamp_ms = in.i64();
    head.producer = {in.i64(), static_cast<std::int16_t>(in.u16())};
    head.transaction = in.i64();
    head.begun_at = RecordOffset{in.i64()};
    const std::int64_t distance = in.i64();
    head.event_bytes = in.i64();
    const auto is_number = [](std::int64_t number) { return number >= 0 && number <= kTopicNumberMax / 2; };
    if (in.failed() || head.stored_bytes != kEndFrameBytes || outcome > 1 || head.stamp_ms < 0 ||
        head.producer.id < 0 || head.producer.epoch < 0 || head.transaction < 0 || head.begun_at < RecordOffset{-1} ||
        head.begun_at >= *head.offset || !is_number(distance) || !is_number(head.event_bytes) ||
        (head.event_bytes > 0) != (head.commits && distance > 0)) {
        return bad_frame("the end of a transaction");
    }
    if (distance > 0) (head.commits ? head.commit_reach : head.abort_reach) = distance + kEndFrameBytes;
    return ok();
}

Result<void> parse_index_head(BigEndianReader& in, FrameHead& head) {
    MR_TRY_VOID(check_frame_version("an index", in.u8(), kIndexFrameVersion));
    const std::size_t marks = in.u16();
    const IndexEntry whole = take_index_entry(in);
    head.covered = whole.sum;
    head.stamp_ms = whole.stamp_ms;
    head.level = whole.level;
    const bool fits = std::cmp_equal(head.stored_bytes, kIndexHeadBytes + marks * kIndexEntryBytes);
    return in.failed() || marks == 0 || !fits || whole.index_bytes != 0 ? bad_frame("an index") : ok();
}

std::optional<ByteView> take_nullable(BigEndianReader& in, std::int32_t length) {
    if (length < -1) in.fail();
    if (length < 0) return std::nullopt;
    return in.bytes(static_cast<std::size_t>(length));
}

std::int32_t nullable_length(const std::optional<ByteView>& bytes) {
    return bytes ? static_cast<std::int32_t>(bytes->size()) : -1;
}

// Reads across the borders of an append's pieces.
class PieceWalk {
public:
    explicit PieceWalk(std::span<const Bytes> pieces) : later_{pieces} {
        for (const Bytes& piece : pieces) left_ += std::ssize(piece);
        skip(0);
    }

    std::int64_t left() const { return left_; }
    // Returns the next bytes, or fewer at the end. The view lasts until the next call.
    ByteView peek(std::size_t count) {
        if (count <= here_.size()) return here_.first(count);
        joined_.clear();
        joined_.append(here_);
        for (auto piece = later_.begin(); piece != later_.end() && joined_.size() < count; ++piece)
            joined_.append(piece->view().first(std::min(piece->size(), count - joined_.size())));
        return joined_.view();
    }
    // REQUIRES: count <= left().
    void skip(std::int64_t count) {
        left_ -= count;
        for (; count >= std::ssize(here_) && !later_.empty(); later_ = later_.subspan(1)) {
            count -= std::ssize(here_);
            here_ = later_.front().view();
        }
        here_ = here_.subspan(static_cast<std::size_t>(count));
    }

private:
    ByteView here_;
    std::span<const Bytes> later_;
    std::int64_t left_ = 0;
    ByteBuffer joined_;
};

// Returns the size of the whole frame, or nothing unless the bytes are the prefix of a plain event.
std::optional<std::int64_t> plain_event_bytes(ByteView prefix) {
    BigEndianReader in{prefix};
    const std::int32_t type = in.i32();
    const std::int32_t length = in.i32();
    if (in.failed() || type != 0 || length < 0) return std::nullopt;
    return kPrefixLength + length;
}

void add_to_run(const FrameSum& one, std::vector<FrameHead>& heads) {
    if (heads.empty() || heads.back().type != TopicFrame::kEvent || heads.back().continues ||
        heads.back().stored_bytes >= kEventRunBytes) {
        heads.emplace_back();
    }
    FrameHead& run = heads.back();
    run.stored_bytes += one.stored_bytes;
    run.event_bytes += one.event_bytes;
    ++run.offsets;
    ++run.records;
    run.greatest_ms = std::max(run.greatest_ms, one.greatest_ms);
    run.takes_stamp = run.takes_stamp || one.takes_stamp;
}

// Passes as much of the event as the append has, and returns the number of these bytes.
Result<std::int64_t> pass_event(PieceWalk& walk, ScannedFrames& scanned) {
    UnfinishedEvent& event = scanned.unfinished;
    const std::int64_t before = walk.left();
    if (event.owed_bytes == 0) {
        const ByteView more = walk.peek(kFramePrefixBytes - event.prefix_bytes);
        std::ranges::copy(more, event.prefix.begin() + event.prefix_bytes);
        event.prefix_bytes = static_cast<std::uint8_t>(event.prefix_bytes + more.size());
        walk.skip(std::ssize(more));
        if (event.prefix_bytes < kFramePrefixBytes) return before;
        const std::optional<std::int64_t> bytes = plain_event_bytes(event.prefix);
        if (!bytes) return bad_frame("a large event");
        event = {.owed_bytes = *bytes - kPrefixLength};
        scanned.largest_payload = std::max(scanned.largest_payload, event.owed_bytes);
    }
    const std::int64_t here = std::min(event.owed_bytes, walk.left());
    event.owed_bytes -= here;
    walk.skip(here);
    return before - walk.left();
}

}  // namespace

Result<FrameHead> parse_frame(ByteView bytes) {
    BigEndianReader prefix{bytes};
    const std::int32_t type = prefix.i32();
    const std::int32_t length = prefix.i32();
    if (prefix.failed() || type < 0 || type > UINT8_MAX || length < 0) return bad_frame("the prefix of a frame");
    if (type == 0) return event_head(kPrefixLength + length);
    FrameHead head;
    head.type = static_cast<TopicFrame>(type);
    head.stored_bytes = kPrefixLength + length;
    BigEndianReader in{prefix.bytes(std::min(prefix.remaining(), static_cast<std::size_t>(length)))};
    switch (head.type) {
        case TopicFrame::kRecord:
            MR_TRY_VOID(parse_record_head(in, head));
            break;
        case TopicFrame::kBatch:
            MR_TRY_VOID(parse_batch_head(in, head));
            break;
        case TopicFrame::kStamp:
            head.offset = RecordOffset{in.i64()};
            head.stamp_ms = in.i64();
            if (in.failed() || head.stored_bytes != kStampFrameBytes || head.stamp_ms < 0) return bad_frame("a stamp");
            break;
        case TopicFrame::kEnd:
            MR_TRY_VOID(parse_end_head(in, head));
            break;
        case TopicFrame::kIndex:
            MR_TRY_VOID(parse_index_head(in, head));
            break;
        case TopicFrame::kPositions:
            MR_TRY_VOID(check_frame_version("a list of positions", in.u8(), kPositionsVersion));
            head.event_bytes = in.i64();
            if (in.failed() || head.event_bytes < 0 || head.event_bytes > kTopicNumberMax)
                return bad_frame("a list of positions");
            break;
        default:
            return newer_frame("a frame of type " + std::to_string(type));
    }
    if (head.offset && (head.offset->number() < 0 || head.offset->number() > kTopicNumberMax))
        return bad_frame("the offset of a frame");
    return head;
}

std::int64_t greatest_timestamp(const TopicPlace& place, const FrameSum& frame) {
    return std::max(frame.greatest_ms, frame.takes_stamp ? place.stamp_ms : kNoTimestamp);
}

TopicPlace place_after(const TopicPlace& place, const FrameHead& frame) {
    return {place.stored + frame.stored_bytes, place.event + frame.event_bytes,
            first_offset(place, frame) + frame.offsets,
            frame.type == TopicFrame::kStamp ? frame.stamp_ms : place.stamp_ms};
}

Result<void> check_frame_at(const TopicPlace& place, const FrameHead& frame) {
    const auto wrong = [&place](const std::string& what) {
        return Error{ErrorCode::kCorrupt, "the frame at stored position " + to_string(place.stored) + " " + what};
    };
    if (first_offset(place, frame) < place.offset)
        return wrong("has offset " + to_string(*frame.offset) + ", after " + to_string(place.offset));
    if (frame.covered.stored_bytes > place.stored.number() || frame.covered.event_bytes > place.event.number() ||
        frame.covered.offsets > place.offset.number() || frame.reach() - frame.stored_bytes > place.stored.number() ||
        std::max(frame.covered.commit_reach, frame.covered.abort_reach) > place.stored.number()) {
        return wrong("describes more than precedes it");
    }
    const TopicPlace after = place_after(place, frame);
    if (std::max({after.stored.number(), after.event.number(), after.offset.number()}) > kTopicNumberMax)
        return wrong("ends beyond the greatest position");
    return ok();
}

Result<ScannedFrames> scan_frames(std::span<const Bytes> pieces) {
    ScannedFrames scanned;
    RecordFrame record;
    for (PieceWalk walk{pieces}; walk.left() > 0;) {
        // Most appends of stream clients have nothing but small events, which need no FrameHead each.
        if (const auto bytes = plain_event_bytes(walk.peek(kFramePrefixBytes)); bytes && *bytes <= walk.left()) {
            add_to_run({*bytes, *bytes, 1, kNoTimestamp, true}, scanned.heads);
            scanned.lacks_keys = true;
            scanned.largest_payload = std::max(scanned.largest_payload, *bytes - kPrefixLength);
            walk.skip(*bytes);
            continue;
        }
        MR_TRY(const FrameHead head, parse_frame(walk.peek(kFrameHeadBytesMax)));
        if (head.stored_bytes > walk.left()) return bad_frame("the last frame of an append");
        if (head.type == TopicFrame::kRecord) {
            MR_TRY_VOID(decode_record_frame(walk.peek(static_cast<std::size_t>(head.stored_bytes)), record));
            scanned.lacks_keys = scanned.lacks_keys || !record.key;
            add_to_run(head, scanned.heads);
        } else {
            scanned.heads.push_back(head);
        }
        walk.skip(head.stored_bytes);
    }
    return scanned;
}

Result<ScannedFrames> scan_large_events(std::span<const Bytes> pieces, const UnfinishedEvent& before) {
    ScannedFrames scanned{{}, before, true};
    for (PieceWalk walk{pieces}; walk.left() > 0;) {
        const bool continues = scanned.unfinished.exists();
        MR_TRY(const std::int64_t bytes, pass_event(walk, scanned));
        if (!continues) {
            add_to_run(event_head(bytes), scanned.heads);
            continue;
        }
        FrameHead& rest = scanned.heads.emplace_back();
        rest.stored_bytes = rest.event_bytes = bytes;
        rest.continues = true;
    }
    return scanned;
}

Result<void> decode_record_frame(ByteView frame, RecordFrame& record) {
    MR_TRY(const FrameHead head, parse_frame(frame));
    if (head.type != TopicFrame::kRecord || head.stored_bytes != std::ssize(frame)) return bad_frame("a record");
    BigEndianReader in{frame.subspan(kFramePrefixBytes + 1)};
    record.timestamp_ms = in.i64();
    const std::int32_t key = in.i32();
    const std::int32_t value = in.i32();
    std::int32_t headers = in.i32();
    record.key = take_nullable(in, key);
    record.headers.clear();
    for (; headers > 0 && !in.failed(); --headers)
        record.headers.push_back({in.bytes(in.u32()), take_nullable(in, in.i32())});
    record.value = take_nullable(in, value);
    return in.failed() || in.remaining() > 0 ? bad_frame("a record") : ok();
}

void encode_record_frame(const RecordFrame& record, ByteBuffer& bytes) {
    BigEndianWriter out{bytes};
    out.i32(static_cast<std::int32_t>(TopicFrame::kRecord));
    out.i32(0);
    const std::size_t payload_at = out.size();
    out.u8(kRecordFrameVersion);
    out.i64(record.timestamp_ms);
    out.i32(nullable_length(record.key));
    out.i32(nullable_length(record.value));
    out.u32(static_cast<std::uint32_t>(record.headers.size()));
    out.bytes(record.key.value_or(ByteView{}));
    for (const RecordHeader& header : record.headers) {
        out.u32(static_cast<std::uint32_t>(header.name.size()));
        out.bytes(header.name);
        out.i32(nullable_length(header.value));
        out.bytes(header.value.value_or(ByteView{}));
    }
    out.bytes(record.value.value_or(ByteView{}));
    out.patch_u32(payload_at - 4, static_cast<std::uint32_t>(out.size() - payload_at));
}

void encode_stamp_frame(RecordOffset next, std::int64_t time_ms, ByteBuffer& bytes) {
    BigEndianWriter out{bytes};
    out.i32(static_cast<std::int32_t>(TopicFrame::kStamp));
    out.u32(kStampFrameBytes - kFramePrefixBytes);
    out.i64(next.number());
    out.i64(time_ms);
}

void encode_batch_prefix(std::size_t batch_bytes, std::int64_t event_bytes, ByteBuffer& bytes, Piece piece) {
    BigEndianWriter out{bytes};
    out.i32(static_cast<std::int32_t>(TopicFrame::kBatch));
    out.u32(static_cast<std::uint32_t>(kBatchBeginsAt - kFramePrefixBytes + batch_bytes));
    out.u16(static_cast<std::uint16_t>(piece));
    out.u16(kBatchFrameVersion);
    out.i32(static_cast<std::int32_t>(event_bytes));
}

void encode_cleaned_prefix(std::size_t batch_bytes, ByteBuffer& out) {
    encode_batch_prefix(batch_bytes, 0, out);
    BigEndianWriter{out}.patch_u32(out.size() - 8, kCleanedBatchVersion);
}

void encode_positions_frame(EventPosition from, EventPosition until, std::span<const PlacedRecord> records,
                            ByteBuffer& bytes) {
    BigEndianWriter out{bytes};
    out.i32(static_cast<std::int32_t>(TopicFrame::kPositions));
    out.i32(0);
    const std::size_t payload_at = out.size();
    out.u8(kPositionsVersion);
    out.i64(until - from);
    PlacedRecord last{from};
    for (const PlacedRecord& one : records) {
        std::array<std::byte, 3 * kVarintBytesMax> entry{};
        std::byte* end = put_varint(entry.data(), static_cast<std::uint64_t>(one.position - last.end()));
        end = put_varint(end, fold_sign(one.offset - last.offset));
        end = put_varint(end, static_cast<std::uint64_t>(one.event_bytes - kPrefixLength));
        out.bytes({entry.data(), end});
        last = one;
    }
    out.patch_u32(payload_at - 4, static_cast<std::uint32_t>(out.size() - payload_at));
}

Result<std::vector<PlacedRecord>> decode_positions_frame(ByteView frame, EventPosition from) {
    MR_TRY(const FrameHead head, parse_frame(frame));
    const Error malformed = bad_frame("a list of positions");
    if (head.type != TopicFrame::kPositions || head.stored_bytes != std::ssize(frame)) return malformed;
    std::vector<PlacedRecord> records;
    PlacedRecord last{from};
    for (ByteView rest = frame.subspan(kPositionsHeadBytes); !rest.empty(); records.push_back(last)) {
        std::uint64_t gap = 0;
        std::uint64_t step = 0;
        std::uint32_t value_bytes = 0;
        if (!take_varint(rest, gap) || !take_varint(rest, step) || !take_varint(rest, value_bytes) ||
            std::cmp_greater(std::max(gap, step / 2), kTopicNumberMax))
            return malformed;
        last = {last.end() + static_cast<std::int64_t>(gap), last.offset + unfold_sign(step),
                kPrefixLength + value_bytes};
        if (last.end() - from > head.event_bytes || last.offset.number() < 0 || last.offset.number() > kTopicNumberMax)
            return malformed;
    }
    return records;
}

void encode_end_frame(const EndFrame& end, ByteBuffer& bytes) {
    BigEndianWriter out{bytes};
    out.i32(static_cast<std::int32_t>(TopicFrame::kEnd));
    out.u32(kEndFrameBytes - kFramePrefixBytes);
    out.u8(kEndFrameVersion);
    out.u8(end.commits ? 1 : 0);
    out.u8(static_cast<std::uint8_t>(end.piece));
    out.i64(end.offset.number());
    out.i64(end.time_ms);
    out.i64(end.name.producer);
    out.u16(static_cast<std::uint16_t>(end.name.epoch));
    out.i64(end.name.number);
    out.i64(end.begun_at.number());
    out.i64(end.distance);
    out.i64(end.commits ? end.event_bytes : 0);
}

}  // namespace millrace::container
