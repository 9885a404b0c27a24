// SPDX-License-Identifier: Apache-2.0
#include "common/kafka/batch.h"

#include <algorithm>
#include <limits>
#include <string>

#include "common/base/binary.h"
#include "common/base/crc32c.h"
#include "common/base/varint.h"

namespace millrace::kafka {
namespace {

constexpr std::size_t kLengthEnd = 12;  // the length counts the bytes behind itself
constexpr std::size_t kFormatAt = 16;   // in all formats
constexpr std::size_t kChecksumAt = 17;
constexpr std::size_t kChecksumEnd = 21;  // the checksum covers the bytes behind itself
constexpr std::uint8_t kFormat = 2;

constexpr unsigned kCompressionBits = 0x07;
constexpr unsigned kLogAppendTimeBit = 0x08;
constexpr unsigned kTransactionalBit = 0x10;
constexpr unsigned kControlBit = 0x20;
constexpr unsigned kDeleteHorizonBit = 0x40;

Error damaged_batch(const std::string& why) { return {ErrorCode::kCorrupt, "the batch is damaged: " + why}; }
Error invalid_batch(const std::string& why) { return {ErrorCode::kInvalidArgument, "the batch is invalid: " + why}; }

Error cut_batch(std::size_t has, std::size_t needs) {
    return damaged_batch("it ends after " + std::to_string(has) + " of " + std::to_string(needs) + " bytes");
}

template <class Integer>
std::byte* put_fixed(std::byte* at, Integer value) {
    const auto ordered = detail::in_order<std::endian::big>(static_cast<std::make_unsigned_t<Integer>>(value));
    std::memcpy(at, &ordered, sizeof ordered);
    return at + sizeof ordered;
}

inline bool take_int(ByteView& rest, std::int32_t& value) {
    std::uint32_t folded = 0;
    if (!take_varint(rest, folded)) return false;
    value = static_cast<std::int32_t>(unfold_sign(folded));
    return true;
}

// Takes a length and as many bytes. The length -1 means null.
inline bool take_sized(ByteView& rest, std::optional<ByteView>& bytes) {
    std::int32_t size = 0;
    if (!take_int(rest, size)) return false;
    if (size < 0) {
        bytes.reset();
        return size == -1;
    }
    if (static_cast<std::size_t>(size) > rest.size()) return false;
    bytes = rest.first(size);
    rest = rest.subspan(size);
    return true;
}

Result<void> check_producers_header(const BatchHeader& header) {
    if (header.control) return invalid_batch("only a server may write a control batch");
    if (header.log_append_time) return invalid_batch("only a server may set the log's append time");
    if (header.base_offset != 0) {
        return invalid_batch("its base offset is " + std::to_string(header.base_offset) +
                             ", but a producer must send 0");
    }
    if (header.count - 1 != header.last_offset_delta) {
        return invalid_batch("its count is " + std::to_string(header.count) + ", but its last offset delta is " +
                             std::to_string(header.last_offset_delta));
    }
    if (header.has_producer() && (header.base_sequence < 0 || header.producer_epoch < 0)) {
        return invalid_batch("it has a producer id, but a negative epoch or sequence number");
    }
    if (header.transactional && !header.has_producer())
        return invalid_batch("it is transactional, but has no producer id");
    return ok();
}

}  // namespace

Result<BatchHeader> read_batch_header(ByteView bytes) {
    if (bytes.size() > kFormatAt && bytes[kFormatAt] != std::byte{kFormat}) {
        return invalid_batch("it has format " + std::to_string(static_cast<int>(bytes[kFormatAt])) +
                             ", and Millrace takes only format 2. Use a client for Kafka 0.11 or later");
    }
    if (bytes.size() < kBatchHeaderBytes) return cut_batch(bytes.size(), kBatchHeaderBytes);
    BigEndianReader in{bytes};
    BatchHeader header;
    header.base_offset = in.i64();
    const std::int32_t length = in.i32();
    header.leader_epoch = in.i32();
    in.u8();
    header.checksum = in.u32();
    const unsigned attributes = in.u16();
    header.last_offset_delta = in.i32();
    header.base_timestamp = in.i64();
    header.max_timestamp = in.i64();
    header.producer_id = in.i64();
    header.producer_epoch = static_cast<std::int16_t>(in.u16());
    header.base_sequence = in.i32();
    header.count = in.i32();

    if (length < static_cast<std::int32_t>(kBatchHeaderBytes - kLengthEnd)) {
        return damaged_batch("its length " + std::to_string(length) + " is less than that of a header");
    }
    header.size = kLengthEnd + static_cast<std::size_t>(length);
    if ((attributes & kCompressionBits) > static_cast<unsigned>(Compression::kZstd)) {
        return invalid_batch("compression " + std::to_string(attributes & kCompressionBits) +
                             " is unknown. Use gzip, snappy, lz4 or zstd");
    }
    header.compression = static_cast<Compression>(attributes & kCompressionBits);
    header.log_append_time = (attributes & kLogAppendTimeBit) != 0;
    header.transactional = (attributes & kTransactionalBit) != 0;
    header.control = (attributes & kControlBit) != 0;
    header.delete_horizon = (attributes & kDeleteHorizonBit) != 0;
    if (header.last_offset_delta < 0 || header.count < 0 || header.count - 1 > header.last_offset_delta) {
        return invalid_batch("its count " + std::to_string(header.count) + " does not fit its last offset delta " +
                             std::to_string(header.last_offset_delta));
    }
    return header;
}

void write_batch_header(const BatchHeader& header, ByteView body, MutableByteView head) {
    MR_CHECK(head.size() >= kBatchHeaderBytes);
    MR_CHECK(body.size() <= std::numeric_limits<std::int32_t>::max() - kBatchHeaderBytes);
    const unsigned attributes = static_cast<unsigned>(header.compression) |
                                (header.log_append_time ? kLogAppendTimeBit : 0) |
                                (header.transactional ? kTransactionalBit : 0) | (header.control ? kControlBit : 0) |
                                (header.delete_horizon ? kDeleteHorizonBit : 0);
    std::byte* at = put_fixed(head.data(), header.base_offset);
    at = put_fixed(at, static_cast<std::int32_t>(kBatchHeaderBytes - kLengthEnd + body.size()));
    at = put_fixed(at, header.leader_epoch);
    put_fixed(at, kFormat);
    at = put_fixed(head.data() + kChecksumEnd, static_cast<std::uint16_t>(attributes));
    at = put_fixed(at, header.last_offset_delta);
    at = put_fixed(at, header.base_timestamp);
    at = put_fixed(at, header.max_timestamp);
    at = put_fixed(at, header.producer_id);
    at = put_fixed(at, header.producer_epoch);
    at = put_fixed(at, header.base_sequence);
    put_fixed(at, header.count);
    put_fixed(head.data() + kChecksumAt, crc32c(body, crc32c(head.first(kBatchHeaderBytes).subspan(kChecksumEnd))));
}

void set_base_offset(MutableByteView head, std::int64_t offset) {
    MR_CHECK(head.size() >= kFormatAt);
    put_fixed(head.data(), offset);
    put_fixed(head.data() + kLengthEnd, std::int32_t{-1});
}

void set_log_append_time(MutableByteView batch, std::int64_t timestamp) {
    BatchHeader header = read_batch_header(batch).value();
    header.log_append_time = true;
    header.max_timestamp = timestamp;
    write_batch_header(header, batch.subspan(kBatchHeaderBytes), batch);
}

void set_max_timestamp(MutableByteView batch, std::int64_t timestamp) {
    BatchHeader header = read_batch_header(batch).value();
    header.max_timestamp = timestamp;
    write_batch_header(header, batch.subspan(kBatchHeaderBytes), batch);
}

std::optional<RecordHeader> take_header(RecordHeaders& rest) {
    std::optional<ByteView> key;
    std::optional<ByteView> value;
    if (rest.count <= 0 || !take_sized(rest.bytes, key) || !key || !take_sized(rest.bytes, value)) return std::nullopt;
    --rest.count;
    return RecordHeader{as_text(*key), value};
}

Result<RecordWalk> RecordWalk::open(ByteView bytes, Decompressor& decompressor, std::size_t expanded_bytes_max) {
    MR_TRY(const BatchHeader header, read_batch_header(bytes));
    if (bytes.size() < header.size) return cut_batch(bytes.size(), header.size);
    const ByteView body = bytes.first(header.size).subspan(kBatchHeaderBytes);
    MR_TRY(const ByteView records, decompressor.expand(header.compression, body, expanded_bytes_max));
    return RecordWalk{header, records};
}

bool RecordWalk::stop(const char* fault) {
    if (fault_ == nullptr) fault_ = fault;
    rest_ = {};
    return false;
}

bool RecordWalk::next(Record& record) {
    if (taken_ >= header_.count) return stop(rest_.empty() ? nullptr : "lies beyond the count");
    if (rest_.empty()) return stop("is missing");
    const std::size_t size_before = rest_.size();
    std::optional<ByteView> whole;
    if (!take_sized(rest_, whole) || !whole || whole->empty()) return stop("has a wrong length");
    record.size = size_before - rest_.size();

    ByteView in = whole->subspan(1);  // no bit of the first byte has a meaning
    std::uint64_t time_delta = 0;
    if (!take_varint(in, time_delta) || !take_int(in, record.offset_delta)) return stop("has a malformed delta");
    if (record.offset_delta <= last_delta_ || record.offset_delta > header_.last_offset_delta) {
        return stop("has an offset delta out of order");
    }
    // The sum wraps, as it does in Java.
    const std::uint64_t time = static_cast<std::uint64_t>(header_.base_timestamp) + unfold_sign(time_delta);
    record.timestamp = header_.log_append_time ? header_.max_timestamp : static_cast<std::int64_t>(time);
    if (!take_sized(in, record.key)) return stop("has a key with a wrong length");
    if (!take_sized(in, record.value)) return stop("has a value with a wrong length");
    if (!take_int(in, record.headers.count) || record.headers.count < 0) return stop("has a wrong count of headers");
    record.headers.bytes = in;
    RecordHeaders unread = record.headers;
    while (unread.count > 0) {
        if (!take_header(unread)) return stop("has a malformed header");
    }
    if (!unread.bytes.empty()) return stop("has bytes behind its headers");
    last_delta_ = record.offset_delta;
    ++taken_;
    return true;
}

Result<void> RecordWalk::status() const {
    if (fault_ == nullptr) return ok();
    return invalid_batch("record " + std::to_string(std::int64_t{taken_} + 1) + " of " + std::to_string(header_.count) +
                         " " + fault_);
}

Result<BatchSummary> check_batch(ByteView batch, Decompressor& decompressor, const BatchRules& rules) {
    MR_TRY(const BatchHeader header, read_batch_header(batch));
    if (batch.size() < header.size) return cut_batch(batch.size(), header.size);
    if (crc32c(batch.first(header.size).subspan(kChecksumEnd)) != header.checksum) {
        return damaged_batch("its checksum does not match its bytes");
    }
    if (batch.size() > header.size) return invalid_batch("more bytes follow it. Send one batch for each partition");
    // With as many rising deltas as offsets, the walk below can find no gap.
    if (!rules.stored) MR_TRY_VOID(check_producers_header(header));

    MR_TRY(const ByteView records,
           decompressor.expand(header.compression, batch.subspan(kBatchHeaderBytes), rules.expanded_bytes_max));
    BatchSummary summary{.header = header, .expanded_bytes = records.size()};
    RecordWalk walk{header, records};
    for (Record record; walk.next(record);) {
        if (record.value) summary.value_bytes += record.value->size();
        summary.record_bytes_max = std::max(summary.record_bytes_max, record.size);
        summary.head_bytes_max = std::max(summary.head_bytes_max, record.head_bytes());
        summary.max_timestamp = std::max(summary.max_timestamp, record.timestamp);
        if (record.timestamp != kNoTimestamp) summary.min_timestamp = std::min(summary.min_timestamp, record.timestamp);
        summary.lacks_key |= !record.key;
    }
    MR_TRY_VOID(walk.status());
    return summary;
}

}  // namespace millrace::kafka
