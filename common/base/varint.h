// SPDX-License-Identifier: Apache-2.0
//
// Integers of seven bits in each byte, lowest first. A signed one keeps its sign in the lowest bit (zigzag). A `View`
// is a ByteView or a std::string_view, and a `Buffer` a ByteBuffer or a std::string. Pure; any thread.
#pragma once

#include <bit>
#include <cstddef>
#include <cstdint>

namespace millrace {

inline constexpr std::size_t kVarintBytesMax = 10;

inline std::uint64_t fold_sign(std::int64_t value) {
    return (static_cast<std::uint64_t>(value) << 1) ^ static_cast<std::uint64_t>(value >> 63);
}
inline std::int64_t unfold_sign(std::uint64_t value) {
    return static_cast<std::int64_t>(value >> 1) ^ -static_cast<std::int64_t>(value & 1);
}

inline std::size_t varint_size(std::uint64_t value) { return (std::bit_width(value | 1) + 6) / 7; }

// Returns the end of the number. REQUIRES: room for varint_size(value) bytes.
inline std::byte* put_varint(std::byte* at, std::uint64_t value) {
    for (; value >= 0x80; value >>= 7) *at++ = static_cast<std::byte>(value | 0x80);
    *at++ = static_cast<std::byte>(value);
    return at;
}

template <class Buffer>
inline void append_varint(Buffer& out, std::uint64_t value) {
    using Byte = typename Buffer::value_type;
    for (; value >= 0x80; value >>= 7) out.push_back(static_cast<Byte>(value | 0x80));
    out.push_back(static_cast<Byte>(value));
}

template <class Buffer>
inline void append_zigzag(Buffer& out, std::int64_t value) {
    append_varint(out, fold_sign(value));
}

// The last byte of the longest form has more bits than the number. Protobuf's parsers drop them.
enum class ExcessBits : std::uint8_t { kRefuse, kDrop };

// Removes a number from the front of `rest`. Accepts forms that are longer than needed. Fails if the number is cut off,
// or has more bits than `Unsigned`.
template <ExcessBits kExcess = ExcessBits::kRefuse, class View, class Unsigned>
inline bool take_varint(View& rest, Unsigned& value) {
    constexpr unsigned kBits = 8 * sizeof(Unsigned);
    value = 0;
    for (unsigned used = 0, shift = 0; used < rest.size() && shift < kBits; shift += 7) {
        const Unsigned byte = static_cast<std::uint8_t>(rest[used++]);
        value |= (byte & 0x7f) << shift;
        if (byte >= 0x80) continue;
        rest = View{rest.data() + used, rest.size() - used};
        return kExcess == ExcessBits::kDrop || shift + 7 <= kBits || byte >> (kBits - shift) == 0;
    }
    return false;
}

template <class View>
inline bool take_zigzag(View& rest, std::int64_t& value) {
    std::uint64_t folded = 0;
    const bool is_whole = take_varint(rest, folded);
    value = unfold_sign(folded);
    return is_whole;
}

// For formats that have one spelling for each number. Returns -1 unless `rest` begins with the shortest form of a
// number below 2^63.
template <class View>
inline std::int64_t take_shortest_varint(View& rest) {
    const std::size_t before = rest.size();
    std::uint64_t value = 0;
    if (!take_varint(rest, value) || value >> 63 != 0 || before - rest.size() != varint_size(value)) return -1;
    return static_cast<std::int64_t>(value);
}

}  // namespace millrace
