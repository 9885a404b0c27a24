// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/log/bookie_protocol/fields.h"

#include "common/base/varint.h"

namespace millrace::bookkeeper {
namespace {

// Protobuf's wire types.
constexpr std::uint64_t kVarintType = 0, kFixed64Type = 1, kLengthType = 2, kFixed32Type = 5;

std::uint64_t tag(std::uint32_t field, std::uint64_t type) { return (std::uint64_t{field} << 3) | type; }

}  // namespace

void FieldWriter::varint(std::uint64_t value) { append_varint(out_, value); }

void FieldWriter::number(std::uint32_t field, std::int64_t value) {
    varint(tag(field, kVarintType));
    varint(static_cast<std::uint64_t>(value));
}

void FieldWriter::begin_bytes(std::uint32_t field, std::size_t size) {
    varint(tag(field, kLengthType));
    varint(size);
}

void FieldWriter::bytes(std::uint32_t field, ByteView value) {
    begin_bytes(field, value.size());
    out_.append(value);
}

std::size_t begin_bytes_size(std::uint32_t field, std::size_t size) {
    return varint_size(tag(field, kLengthType)) + varint_size(size);
}

std::uint64_t FieldReader::take_varint(ByteView& bytes, bool& failed) {
    std::uint64_t value = 0;
    if (millrace::take_varint<ExcessBits::kDrop>(bytes, value)) return value;
    failed = true;
    return 0;
}

void FieldReader::fail() {
    failed_ = true;
    rest_ = {};
}

ByteView FieldReader::take(std::uint64_t count) {
    if (count > rest_.size()) {
        fail();
        return {};
    }
    const ByteView taken = rest_.first(static_cast<std::size_t>(count));
    rest_ = rest_.subspan(static_cast<std::size_t>(count));
    return taken;
}

bool FieldReader::next() {
    if (rest_.empty()) return false;
    const std::uint64_t tag = take_varint(rest_, failed_);
    field_ = static_cast<std::uint32_t>(tag >> 3);
    if (field_ == 0 || tag >> 32 != 0) fail();
    if (failed_) return false;
    switch (tag & 7) {
        case kVarintType:
            kind_ = Kind::kNumber;
            number_ = take_varint(rest_, failed_);
            break;
        case kLengthType: {
            kind_ = Kind::kBytes;
            const std::uint64_t size = take_varint(rest_, failed_);
            bytes_ = take(size);
            break;
        }
        case kFixed64Type:
            kind_ = Kind::kOther;
            take(8);
            break;
        case kFixed32Type:
            kind_ = Kind::kOther;
            take(4);
            break;
        default:
            fail();
    }
    if (failed_) rest_ = {};
    return !failed_;
}

std::int64_t FieldReader::number() {
    if (kind_ != Kind::kNumber) fail();
    return failed_ ? 0 : static_cast<std::int64_t>(number_);
}

ByteView FieldReader::bytes() {
    if (kind_ != Kind::kBytes) fail();
    return failed_ ? ByteView{} : bytes_;
}

}  // namespace millrace::bookkeeper
