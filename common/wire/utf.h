// SPDX-License-Identifier: Apache-2.0
//
// Strings on the wire: a 16-bit count of bytes, then "modified UTF-8", in which NUL takes two bytes and a character
// beyond U+FFFF is a pair of surrogates of three bytes each (docs/protocol/wire.md). In memory, strings are UTF-8. Pure
// functions; any thread.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "common/base/bytes.h"

namespace millrace::wire {

inline constexpr std::size_t kMaxUtfBytes = 65'535;

// An upper bound on the output of encode_utf(), including the count. At worst, each byte is invalid and becomes the
// three bytes of U+FFFD.
inline std::size_t utf_size_bound(std::string_view text) {
    return 2 + (text.size() < kMaxUtfBytes / 3 ? text.size() * 3 : kMaxUtfBytes);
}

// Writes the count and the bytes, truncated after the last character that fits, and returns the end pointer. REQUIRES:
// `out` has room for utf_size_bound(text) bytes.
std::byte* encode_utf(std::string_view text, std::byte* out);

// Decodes `bytes`, which exclude the count. Returns false if they are malformed. Also accepts the four-byte forms of
// ordinary UTF-8, because some clients send them.
bool decode_utf(ByteView bytes, std::string& text);

}  // namespace millrace::wire
