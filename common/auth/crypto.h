// SPDX-License-Identifier: Apache-2.0
//
// The cryptographic primitives of this room, from OpenSSL, and the encodings of their results. Strings hold raw bytes.
// Any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "common/base/base64.h"

namespace millrace::auth {

// Runtime::random is reproducible, so secrets cannot come from it.
std::string secure_random_bytes(std::size_t count);
std::string hmac_sha512(std::string_view key, std::string_view message);
std::string pbkdf2_sha256(std::string_view password, std::string_view salt, std::uint32_t rounds, std::size_t bytes);
// The time depends only on the lengths.
bool equal_in_constant_time(std::string_view a, std::string_view b);

std::string encode_hex(std::string_view bytes);
std::optional<std::string> decode_hex(std::string_view text);

inline std::string encode_base64url(std::string_view bytes) { return to_base64(bytes, Base64::kUrl); }
inline std::optional<std::string> decode_base64url(std::string_view text) { return from_base64(text, Base64::kUrl); }
// Accepts both alphabets, with or without padding.
std::optional<std::string> decode_base64(std::string_view text);

inline const unsigned char* unsigned_bytes(std::string_view text) {
    return reinterpret_cast<const unsigned char*>(text.empty() ? "" : text.data());
}
inline unsigned char* writable_bytes(std::string& text) { return reinterpret_cast<unsigned char*>(text.data()); }

}  // namespace millrace::auth
