// SPDX-License-Identifier: Apache-2.0
//
// Base64 (RFC 4648). Pure functions; any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace millrace {

enum class Base64 : std::uint8_t {
    kStandard,  // with '+' and '/', padded with '='
    kUrl,       // with '-' and '_', without padding, as in a JWT
};

constexpr std::string_view digits_of(Base64 form) {
    return form == Base64::kUrl ? "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
                                : "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
}

inline std::string to_base64(std::string_view bytes, Base64 form = Base64::kStandard) {
    const std::string_view digits = digits_of(form);
    std::string text;
    for (std::size_t i = 0; i < bytes.size(); i += 3) {
        std::uint32_t group = 0;
        for (std::size_t j = 0; j < 3; ++j) {
            group = group << 8 | (i + j < bytes.size() ? static_cast<unsigned char>(bytes[i + j]) : 0u);
        }
        for (std::size_t j = 0; j < 4 && i + j <= bytes.size(); ++j) text += digits[group >> (18 - 6 * j) & 63];
    }
    if (form == Base64::kStandard) text.append((4 - text.size() % 4) % 4, '=');
    return text;
}

// Accepts exactly the texts that to_base64() makes, so that no value has two spellings.
inline std::optional<std::string> from_base64(std::string_view text, Base64 form = Base64::kStandard) {
    if (form == Base64::kStandard) {
        if (text.size() % 4 != 0) return std::nullopt;
        for (int i = 0; i < 2 && text.ends_with('='); ++i) text.remove_suffix(1);
    }
    std::string bytes;
    std::uint32_t pending = 0;
    unsigned bits = 0;
    for (const char digit : text) {
        const std::size_t value = digits_of(form).find(digit);
        if (value == std::string_view::npos) return std::nullopt;
        pending = pending << 6 | static_cast<std::uint32_t>(value);
        bits += 6;
        if (bits < 8) continue;
        bits -= 8;
        bytes += static_cast<char>(pending >> bits);
        pending &= (1u << bits) - 1;
    }
    if (bits == 6 || pending != 0) return std::nullopt;
    return bytes;
}

}  // namespace millrace
