// SPDX-License-Identifier: Apache-2.0
#include "common/schema/json_lexer.h"

#include "common/base/text.h"
#include "common/base/utf8.h"

namespace millrace::schema {

const char* behind_plain_text(const char* at, const char* end) {
    at = behind_plain_ascii(at, end);
    while (at != end && (*at & 0x80) != 0) {
        const std::size_t length = code_point_at({at, end}, 0).bytes;
        if (length == 1) break;
        at += length;
        if (at != end && (*at & 0x80) == 0) at = behind_plain_ascii(at, end);
    }
    return at;
}

bool JsonLexer::take_rest_of_string(std::string_view& text, std::string& unescaped) {
    at_ = behind_plain_text(at_, end_);
    text = {text.data(), at_};
    if (take('"')) return true;
    unescaped = text;
    do {
        const char* const escape = at_;
        if (!take('\\') || !take_escape(unescaped)) {
            at_ = escape;
            return false;
        }
        const char* const run = at_;
        at_ = behind_plain_text(at_, end_);
        unescaped += std::string_view{run, at_};
    } while (!take('"'));
    text = unescaped;
    return true;
}

bool JsonLexer::take_escape(std::string& unescaped) {
    constexpr std::string_view kLetters = "\"\\/bfnrt";
    constexpr std::string_view kMeanings = "\"\\/\b\f\n\r\t";
    for (std::size_t i = 0; i < kLetters.size(); ++i) {
        if (!take(kLetters[i])) continue;
        unescaped += kMeanings[i];
        return true;
    }
    char32_t point = 0;
    if (!take_code_unit(point)) return false;
    if (point >= 0xD800 && point < 0xE000) {
        char32_t low = 0;
        if (point >= 0xDC00 || !take('\\') || !take_code_unit(low) || low < 0xDC00 || low >= 0xE000) return false;
        point = 0x10000 + ((point - 0xD800) << 10) + (low - 0xDC00);
    }
    append_code_point(unescaped, point);
    return true;
}

bool JsonLexer::take_code_unit(char32_t& unit) {
    if (!take('u') || end_ - at_ < 4) return false;
    for (int i = 0; i < 4; ++i) {
        const int digit = hex_value(*at_++);
        if (digit < 0) return false;
        unit = unit << 4 | static_cast<char32_t>(digit);
    }
    return true;
}

bool JsonLexer::take_digits() {
    const char* const begin = at_;
    while (at_ != end_ && *at_ >= '0' && *at_ <= '9') ++at_;
    return at_ != begin;
}

bool JsonLexer::take_number(bool& is_plain) {
    const char* const begin = at_;
    take('-');
    if (!take('0') && !take_digits()) return false;
    if (take('.') && !take_digits()) return false;
    const char* exponent = at_;
    if (take('e') || take('E')) {
        if (!take('+')) take('-');
        exponent = at_;
        if (!take_digits()) return false;
    }
    // A number of this length, with an exponent of two digits, stays below 1e200.
    is_plain = at_ - begin <= 100 && at_ - exponent <= 2 && std::string_view{begin, at_} != "-0";
    return true;
}

}  // namespace millrace::schema
