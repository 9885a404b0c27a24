// SPDX-License-Identifier: Apache-2.0
//
// Integers of seven bits in each byte, lowest first. Signed ones keep their sign in the lowest bit. Pure; any thread.
#pragma once

#include <bit>
#include <cstddef>
#include <cstdint>

#include "common/base/bytes.h"

namespace millrace::kafka {

inline constexpr std::size_t kVarintBytesMax = 10;

// Removes a number from the front of `rest`. Fails if it is cut off, or has more bits than `Unsigned`.
template <class Unsigned>
inline bool take_varint(ByteView& rest, Unsigned& value) {
    constexpr unsigned kBits = 8 * sizeof(Unsigned);
    value = 0;
    for (unsigned used = 0, shift = 0; used < rest.size() && shift < kBits; shift += 7) {
        const auto byte = static_cast<Unsigned>(rest[used++]);
        value |= (byte & 0x7f) << shift;
        if (byte >= 0x80) continue;
        rest = rest.subspan(used);
        return shift + 7 <= kBits || byte >> (kBits - shift) == 0;
    }
    return false;
}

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

}  // namespace millrace::kafka
