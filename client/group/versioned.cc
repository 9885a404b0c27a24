// SPDX-License-Identifier: Apache-2.0
#include "client/group/versioned.h"

#include <algorithm>

#include "common/wire/utf.h"

namespace millrace::client::group {

void Encoder::compact(Compact kind, std::int64_t value) {
    const bool negative = kind == Compact::kSignedLong && value < 0;
    auto bits = static_cast<std::uint64_t>(negative ? ~value : value);
    if (kind == Compact::kInt) {
        if (bits < 0x80) return out_.u8(static_cast<std::uint8_t>(bits));
        if (bits < 0x4000) return out_.u16(static_cast<std::uint16_t>(bits | 0x8000));
        return out_.u32(static_cast<std::uint32_t>(bits | 0xC0000000));
    }
    // After the sign, two bits hold the logarithm of the length.
    const int prefix = kind == Compact::kSignedLong ? 3 : 2;
    bits = std::min(bits, UINT64_MAX >> prefix);
    unsigned order = 0;
    while (bits >> ((8 << order) - prefix) != 0) ++order;
    const int width = 8 << order;
    bits |= std::uint64_t{order + (negative ? 4 : 0)} << (width - prefix);
    for (int shift = width - 8; shift >= 0; shift -= 8) out_.u8(static_cast<std::uint8_t>(bits >> shift));
}

void Decoder::compact(Compact kind, std::int64_t& value) {
    const int first = in_.u8();
    int prefix = kind == Compact::kSignedLong ? 3 : 2;
    int length = 1 << ((first >> (8 - prefix)) & 3);
    if (kind == Compact::kInt) {
        length = std::max(1, length / 2);
        if (length == 1) prefix = 1;
    }
    value = first & (0xFF >> prefix);
    while (--length > 0) value = (value << 8) | in_.u8();
    if (kind == Compact::kSignedLong && first >= 0x80) value = ~value;
}

std::size_t Decoder::count() {
    std::int64_t value = 0;
    compact(Compact::kInt, value);
    return static_cast<std::size_t>(value);
}

void Encoder::field(const KeyRange& value) {
    out_.u64(std::bit_cast<std::uint64_t>(value.low));
    out_.u64(std::bit_cast<std::uint64_t>(value.high));
}

void Decoder::field(KeyRange& value) {
    value.low = std::bit_cast<double>(in_.u64());
    value.high = std::bit_cast<double>(in_.u64());
    if (value.low < 0 || value.high < 0) value = kUnknownRange;
    require(value.low <= value.high && value.high <= 1);
}

void Encoder::field(const std::string& value) {
    const std::size_t start = buffer_.size();
    buffer_.resize(start + wire::utf_size_bound(value));
    buffer_.resize(static_cast<std::size_t>(wire::encode_utf(value, buffer_.data() + start) - buffer_.data()));
}

void Decoder::field(std::string& value) { require(wire::decode_utf(in_.bytes(in_.u16()), value)); }

void Decoder::field(StreamName& value) {
    std::string text;
    field(text);
    const std::size_t slash = text.find('/');
    require(slash != std::string::npos);
    if (!failed()) value = {text.substr(0, slash), text.substr(slash + 1)};
}

void Decoder::field(Segment& value) {
    std::string text;
    field(text);
    auto parsed = parse_segment_name(text);
    require(parsed.ok());
    if (parsed) value = {parsed->segment, std::move(parsed->stream)};
}

}  // namespace millrace::client::group
