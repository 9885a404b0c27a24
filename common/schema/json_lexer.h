// SPDX-License-Identifier: Apache-2.0
//
// Reads the tokens of a JSON text (RFC 8259), for the parser and for scanners that build no tree. Some of them are
// built for size, so the functions that cost less than a call have the attribute always_inline. One thread at a time.
#pragma once

#include <bit>
#include <cstdint>
#include <cstring>
#include <string>
#include <string_view>

namespace millrace::schema {

// Returns the first quote, backslash, control character or byte outside ASCII, or else `end`.
[[gnu::always_inline]] inline const char* behind_plain_ascii(const char* at, const char* end) {
    using Sixteen = signed char __attribute__((vector_size(16)));
    static_assert(std::endian::native == std::endian::little, "the lowest mark must belong to the first byte");
    // The bytes outside ASCII are negative.
    for (; end - at >= 16; at += 16) {
        Sixteen bytes;
        std::memcpy(&bytes, at, sizeof bytes);
        const auto marks = (bytes < ' ') | (bytes == '"') | (bytes == '\\');
#ifdef __SSE2__
        using Chars = char __attribute__((vector_size(16)));
        const auto bits = static_cast<unsigned>(__builtin_ia32_pmovmskb128(__builtin_bit_cast(Chars, marks)));
        if (bits != 0) return at + std::countr_zero(bits);
#else
        // ARM has no instruction that takes one bit of each byte, but it has one that takes four.
        using Pairs = std::uint16_t __attribute__((vector_size(16)));
        using Eight = std::uint8_t __attribute__((vector_size(8)));
        const Eight halves = __builtin_convertvector(__builtin_bit_cast(Pairs, marks) >> 4, Eight);
        const auto bits = __builtin_bit_cast(std::uint64_t, halves);
        if (bits != 0) return at + std::countr_zero(bits) / 4;
#endif
    }
    while (at != end && static_cast<signed char>(*at) >= ' ' && *at != '"' && *at != '\\') ++at;
    return at;
}

// Returns the first quote, backslash, control character or invalid UTF-8, or else `end`.
const char* behind_plain_text(const char* at, const char* end);

// Each take function moves at_ behind its token, or returns false with at_ at the fault.
class JsonLexer {
protected:
    // `text` points into the input, or into `unescaped` if the string has escapes.
    [[gnu::always_inline]] bool take_string(std::string_view& text, std::string& unescaped) {
        if (!take_after_blanks('"')) return false;
        const char* const begin = at_;
        at_ = behind_plain_ascii(begin, end_);
        text = {begin, at_};
        return take('"') || take_rest_of_string(text, unescaped);
    }
    // A plain number certainly fits a double, and is not -0, which the parser turns into 0.
    bool take_number(bool& is_plain);

    [[gnu::always_inline]] bool take_word(std::string_view word) {
        if (!std::string_view{at_, end_}.starts_with(word)) return false;
        at_ += word.size();
        return true;
    }
    [[gnu::always_inline]] bool take(char sign) {
        if (at_ == end_ || *at_ != sign) return false;
        ++at_;
        return true;
    }
    [[gnu::always_inline]] bool take_after_blanks(char sign) {
        skip_blanks();
        return take(sign);
    }
    [[gnu::always_inline]] void skip_blanks() {
        while (at_ != end_ && *at_ <= ' ' && (*at_ == ' ' || *at_ == '\t' || *at_ == '\r' || *at_ == '\n')) ++at_;
    }

    const char* at_ = nullptr;
    const char* end_ = nullptr;

private:
    bool take_rest_of_string(std::string_view& text, std::string& unescaped);
    bool take_escape(std::string& unescaped);
    bool take_code_unit(char32_t& unit);
    bool take_digits();
};

}  // namespace millrace::schema
