// SPDX-License-Identifier: Apache-2.0
#include "common/kafka/batch_builder.h"

#include <algorithm>
#include <array>

#include "common/base/varint.h"

namespace millrace::kafka {
namespace {

std::uint64_t folded_length(std::optional<ByteView> bytes) {
    return fold_sign(bytes ? static_cast<std::int64_t>(bytes->size()) : -1);
}

std::size_t sized_size(std::optional<ByteView> bytes) {
    return varint_size(folded_length(bytes)) + (bytes ? bytes->size() : 0);
}

std::byte* put_sized(std::byte* at, std::optional<ByteView> bytes) {
    at = put_varint(at, folded_length(bytes));
    return bytes ? std::copy(bytes->begin(), bytes->end(), at) : at;
}

std::byte* extend(ByteBuffer& out, std::size_t size) {
    out.resize(out.size() + size);
    return out.data() + out.size() - size;
}

}  // namespace

void append_header(ByteBuffer& out, std::string_view key, std::optional<ByteView> value) {
    std::byte* at = extend(out, sized_size(as_bytes(key)) + sized_size(value));
    put_sized(put_sized(at, as_bytes(key)), value);
}

void append_marker(ByteBuffer& out, BatchHeader header, bool commits, std::int64_t timestamp) {
    // The key has a version and the outcome. The value has a version and the coordinator's epoch, which no client uses.
    std::array<std::byte, 4> key{};
    key.back() = static_cast<std::byte>(commits);
    const std::array<std::byte, 6> value{};
    header.transactional = header.control = true;
    BatchBuilder builder{out, header};
    builder.append(timestamp, ByteView{key}, ByteView{value});
    builder.finish();
}

void append_gap_marker(ByteBuffer& out, std::int64_t end) {
    append_marker(out, {.base_offset = end - 1, .producer_id = kGapProducer, .producer_epoch = 0}, true, kNoTimestamp);
}

BatchBuilder::BatchBuilder(ByteBuffer& out, const BatchHeader& header)
    : out_{out}, begin_{out.size()}, header_{header} {
    header_.count = 0;
    extend(out_, kBatchHeaderBytes);
}

void BatchBuilder::add(const Record& record) {
    MR_CHECK(record.offset_delta > last_delta_);
    last_delta_ = record.offset_delta;
    const bool first = header_.count++ == 0;
    if (first && !header_.delete_horizon) header_.base_timestamp = record.timestamp;
    if (!header_.log_append_time && (first || record.timestamp > header_.max_timestamp))
        header_.max_timestamp = record.timestamp;

    const std::uint64_t time_delta = fold_sign(static_cast<std::int64_t>(
        static_cast<std::uint64_t>(record.timestamp) - static_cast<std::uint64_t>(header_.base_timestamp)));
    const std::uint64_t offset_delta = fold_sign(record.offset_delta);
    const std::uint64_t header_count = fold_sign(record.headers.count);
    const std::size_t size = 1 + varint_size(time_delta) + varint_size(offset_delta) + sized_size(record.key) +
                             sized_size(record.value) + varint_size(header_count) + record.headers.bytes.size();
    const std::uint64_t length = fold_sign(static_cast<std::int64_t>(size));
    std::byte* at = put_varint(extend(out_, varint_size(length) + size), length);
    *at++ = std::byte{0};
    at = put_varint(put_varint(at, time_delta), offset_delta);
    at = put_sized(put_sized(at, record.key), record.value);
    std::copy(record.headers.bytes.begin(), record.headers.bytes.end(), put_varint(at, header_count));
}

void BatchBuilder::append(std::int64_t timestamp, std::optional<ByteView> key, std::optional<ByteView> value,
                          RecordHeaders headers) {
    add({.offset_delta = last_delta_ + 1, .timestamp = timestamp, .key = key, .value = value, .headers = headers});
}

void BatchBuilder::finish() {
    header_.last_offset_delta = std::max(header_.last_offset_delta, last_delta_);
    MR_CHECK(header_.last_offset_delta >= 0);
    if (header_.count == 0) header_.compression = Compression::kNone;
    const std::size_t body_begin = begin_ + kBatchHeaderBytes;
    if (header_.compression != Compression::kNone) {
        ByteBuffer packed;
        compress(header_.compression, out_.view().subspan(body_begin), packed);
        out_.resize(body_begin);
        out_.append(packed.view());
    }
    write_batch_header(header_, out_.view().subspan(body_begin), out_.mutable_view().subspan(begin_));
}

}  // namespace millrace::kafka
