// SPDX-License-Identifier: Apache-2.0
//
// Decodes, checks and cuts text that may not be UTF-8. A returned view points into the argument. Pure; any thread.
#pragma once

#include <algorithm>
#include <cstddef>
#include <iterator>
#include <string>
#include <string_view>

#include <boost/locale/utf.hpp>

namespace millrace {

inline constexpr char32_t kReplacementCharacter = 0xFFFD;

namespace detail {
using Utf8 = boost::locale::utf::utf_traits<char>;
}

struct CodePoint {
    char32_t value;
    std::size_t bytes;  // encoded length, at least 1

    // A real U+FFFD has three bytes.
    bool is_valid() const { return value != kReplacementCharacter || bytes != 1; }
};

// Decodes the code point that starts at text[at]. Returns {U+FFFD, 1} for invalid UTF-8: a stray or missing byte, an
// overlong form, a surrogate, or a value above U+10FFFF. The routing hash depends on this rule.
// REQUIRES: at < text.size().
inline CodePoint code_point_at(std::string_view text, std::size_t at) {
    const char* const begin = text.data() + at;
    const char* next = begin;
    const char32_t value = detail::Utf8::decode(next, text.data() + text.size());
    if (value == boost::locale::utf::illegal || value == boost::locale::utf::incomplete)
        return {kReplacementCharacter, 1};
    return {value, static_cast<std::size_t>(next - begin)};
}

inline void append_code_point(std::string& text, char32_t value) {
    detail::Utf8::encode(value, std::back_inserter(text));
}

inline bool is_utf8(std::string_view text) {
    // Most text is ASCII, and the compiler vectorizes this loop.
    unsigned char bits = 0;
    for (const char c : text) bits |= static_cast<unsigned char>(c);
    if (bits < 0x80) return true;
    for (std::size_t at = 0; at < text.size();) {
        const CodePoint point = code_point_at(text, at);
        if (!point.is_valid()) return false;
        at += point.bytes;
    }
    return true;
}

inline std::size_t count_code_points(std::string_view text) {
    return static_cast<std::size_t>(std::ranges::count_if(text, detail::Utf8::is_lead));
}

// Returns the longest start of the text that has at most `bytes_max` bytes and does not end inside a character.
inline std::string_view utf8_prefix(std::string_view text, std::size_t bytes_max) {
    if (text.size() <= bytes_max) return text;
    for (std::size_t back = 0; back <= std::min<std::size_t>(bytes_max, 3); ++back) {
        if (detail::Utf8::is_lead(text[bytes_max - back])) return text.substr(0, bytes_max - back);
    }
    return text.substr(0, bytes_max);
}

}  // namespace millrace
