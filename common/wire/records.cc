// SPDX-License-Identifier: Apache-2.0
#include "common/wire/records.h"

#include <string>

#include "common/base/binary.h"
#include "common/base/error_reasons.h"
#include "common/wire/event.h"

namespace millrace::wire {
namespace {

// The letters keep the suffix apart from any field that Pravega may add to the frame.
constexpr std::string_view kRecordsSuffix = "MRRE\x01";
constexpr std::uint8_t kRecordVersion = 1;
constexpr std::size_t kValueLengthAt = kRecordFixedBytes - 8;
constexpr std::uint32_t kNullLength = UINT32_MAX;

NullableText take_nullable_text(BigEndianReader& in, std::uint32_t length) {
    return length == kNullLength ? std::nullopt : NullableText{as_text(in.bytes(length))};
}

RecordHeaderView take_header_from(BigEndianReader& in) {
    return {as_text(in.bytes(in.u32())), take_nullable_text(in, in.u32())};
}

std::uint32_t length_of(const NullableText& text) {
    return text ? static_cast<std::uint32_t>(text->size()) : kNullLength;
}

// Returns whether the read asks for records. `in` is then behind the five bytes that say so.
bool pass_records_suffix(BigEndianReader& in) {
    in.bytes(std::size_t{in.u16()} + 8 + 4);  // the segment, the offset and the length
    in.bytes(std::size_t{in.u16()} + 8);      // the token and the request id
    return as_text(in.bytes(kRecordsSuffix.size())) == kRecordsSuffix;
}

}  // namespace

Bytes read_suffix(ReadForm form, const RecordFilter* filter) {
    if (form == ReadForm::kEvents) return {};
    ByteBuffer out;
    out.append(as_bytes(kRecordsSuffix));
    if (filter != nullptr || takes_gaps(form)) BigEndianWriter{out}.u8(takes_gaps(form) ? 1 : 0);
    if (filter != nullptr || form == ReadForm::kStrict) BigEndianWriter{out}.u8(form == ReadForm::kStrict ? 1 : 0);
    if (filter != nullptr) filter->encode(out);
    return Bytes{std::move(out)};
}

ReadForm form_of_read(ByteView payload) {
    BigEndianReader in{payload};
    if (!pass_records_suffix(in)) return ReadForm::kEvents;
    if (in.u8() != 1) return ReadForm::kRecords;
    return in.u8() == 1 ? ReadForm::kStrict : ReadForm::kSparse;
}

std::optional<RecordFilter> filter_of_read(ByteView payload) {
    BigEndianReader in{payload};
    if (!pass_records_suffix(in)) return std::nullopt;
    in.bytes(2);  // the form
    return RecordFilter::decode(in.rest());
}

void put_gap(std::int64_t positions, ByteBuffer& out) {
    out.append(as_bytes(std::string_view{"MRGP"}));
    BigEndianWriter{out}.u32(8);
    BigEndianWriter{out}.i64(positions);
}

std::int64_t gap_positions(ByteView frame) { return BigEndianReader{frame.subspan(8)}.i64(); }

Result<SparseRun> measure_sparse(ByteView reply, std::int64_t positions_max) {
    const Error malformed{ErrorCode::kCorrupt, "a reply with gaps is cut short or malformed"};
    SparseRun run;
    for (std::size_t at = 0; at < reply.size();) {
        const ByteView frame = reply.subspan(at);
        std::int64_t positions = 0;
        if (is_gap(frame)) {
            positions = gap_positions(frame);
            if (positions < 0 || BigEndianReader{frame.subspan(4)}.u32() != 8) return malformed;
            at += kGapFrameBytes;
        } else {
            MR_TRY(const RecordHead head, parse_record_head(frame));
            positions = 8 + static_cast<std::int64_t>(head.value_bytes.value_or(0));
            at += head.size + head.value_bytes.value_or(0);
            if (at > reply.size()) return malformed;
        }
        if (positions > positions_max - run.positions) return SparseRun{run.bytes, positions_max};
        run.positions += positions;
        if (!is_gap(frame)) run.bytes = at;
    }
    if (run.positions == 0) return malformed;
    return run;
}

Result<RecordHead> parse_record_head(ByteView frame) {
    BigEndianReader in{frame};
    const std::int32_t type = in.i32();
    const std::int64_t length = in.i32();
    const std::uint8_t version = in.u8();
    if (type == kRecordType && version > kRecordVersion) {
        return Error{ErrorCode::kUnsupported, "a record has version " + std::to_string(version) + kThisOneKnows +
                                                  std::to_string(kRecordVersion)};
    }
    RecordHead head{.timestamp_ms = in.i64()};
    const std::uint32_t key = in.u32();
    if (const std::uint32_t value = in.u32(); value != kNullLength) head.value_bytes = value;
    head.headers = in.u32();
    head.key = take_nullable_text(in, key);
    const ByteView rest = frame.last(in.remaining());
    for (std::size_t i = 0; i < head.headers && !in.failed(); ++i) take_header_from(in);
    head.header_bytes = rest.first(rest.size() - in.remaining());
    head.size = frame.size() - in.remaining();
    const auto whole = static_cast<std::int64_t>(head.size + head.value_bytes.value_or(0));
    if (in.failed() || type != kRecordType || version == 0 || head.timestamp_ms < -1 ||
        whole != length + std::int64_t{kEventHeaderBytes}) {
        return Error{ErrorCode::kCorrupt, "the head of a record is cut short or malformed"};
    }
    return head;
}

RecordHeaderView take_record_header(ByteView& rest) {
    BigEndianReader in{rest};
    const RecordHeaderView header = take_header_from(in);
    MR_CHECK(!in.failed());
    rest = rest.last(in.remaining());
    return header;
}

RecordHeadWriter::RecordHeadWriter(ByteBuffer& out, std::int64_t timestamp_ms, NullableText key)
    : out_{out}, begin_{out.size()} {
    BigEndianWriter writer{out_};
    writer.i32(kRecordType);
    writer.i32(0);
    writer.u8(kRecordVersion);
    writer.i64(timestamp_ms);
    writer.u32(length_of(key));
    writer.u64(0);
    writer.bytes(as_bytes(key.value_or("")));
}

void RecordHeadWriter::add(const RecordHeaderView& header) {
    BigEndianWriter writer{out_};
    for (const NullableText& part : {NullableText{header.name}, header.value}) {
        writer.u32(length_of(part));
        writer.bytes(as_bytes(part.value_or("")));
    }
    ++headers_;
}

void RecordHeadWriter::finish(std::optional<std::size_t> value_bytes) {
    const std::size_t length = out_.size() - begin_ - kEventHeaderBytes + value_bytes.value_or(0);
    MR_CHECK(length <= INT32_MAX);
    BigEndianWriter writer{out_};
    writer.patch_u32(begin_ + 4, static_cast<std::uint32_t>(length));
    writer.patch_u32(begin_ + kValueLengthAt, value_bytes ? static_cast<std::uint32_t>(*value_bytes) : kNullLength);
    writer.patch_u32(begin_ + kValueLengthAt + 4, headers_);
}

}  // namespace millrace::wire
