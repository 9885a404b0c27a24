// SPDX-License-Identifier: Apache-2.0
//
// This room is built for size, so the functions that cost less than a call have the attribute always_inline.
#include "server/events/line_scanner.h"

#include <algorithm>
#include <bit>
#include <cstdint>
#include <cstring>
#include <span>
#include <utility>

#include "common/base/base64.h"
#include "common/base/crc32c.h"
#include "common/base/text.h"
#include "common/base/utf8.h"
#include "common/schema/json.h"

namespace millrace::server::events {
namespace {

// These bounds lie well within the limits of schema::Json::parse(), which decides the lines beyond them.
constexpr std::size_t kScannedLevelsMax = 64;
constexpr std::size_t kScannedValuesMax = 100'000;
// A number of this length, with an exponent of two digits, stays below 1e200 and so fits a double.
constexpr std::ptrdiff_t kScannedNumberBytesMax = 100;

// Returns the first quote, backslash, control character or byte outside ASCII, or else `end`.
[[gnu::always_inline]] inline const char* behind_plain_ascii(const char* at, const char* end) {
    using Sixteen = signed char __attribute__((ext_vector_type(16)));
    using Marks = bool __attribute__((ext_vector_type(16)));
    static_assert(std::endian::native == std::endian::little, "the lowest mark must belong to the first byte");
    // The bytes outside ASCII are negative.
    for (; end - at >= 16; at += 16) {
        Sixteen bytes;
        std::memcpy(&bytes, at, sizeof bytes);
        const Marks marks = __builtin_convertvector((bytes < ' ') | (bytes == '"') | (bytes == '\\'), Marks);
        if (const auto bits = __builtin_bit_cast(std::uint16_t, marks); bits != 0) return at + std::countr_zero(bits);
    }
    while (at != end && static_cast<signed char>(*at) >= ' ' && *at != '"' && *at != '\\') ++at;
    return at;
}

// May reorder the numbers.
bool has_equal_numbers(std::span<std::uint32_t> numbers) {
    constexpr std::size_t kComparedInPairsMax = 32;
    if (numbers.size() > kComparedInPairsMax) {
        std::ranges::sort(numbers);
        return std::ranges::adjacent_find(numbers) != numbers.end();
    }
    for (std::size_t i = 1; i < numbers.size(); ++i) {
        for (std::size_t j = 0; j < i; ++j) {
            if (numbers[i] == numbers[j]) return true;
        }
    }
    return false;
}

}  // namespace

bool LineScanner::scan(std::string_view line) {
    at_ = line.data();
    end_ = at_ + line.size();
    has_key_member_ = has_event_ = false;
    key_.reset();
    if (!take_after_blanks('{')) return false;
    do {
        if (!take_member()) return false;
    } while (take_after_blanks(','));
    if (!take('}')) return false;
    skip_blanks();
    return at_ == end_ && has_event_;
}

bool LineScanner::take_member() {
    using namespace std::string_view_literals;
    std::string_view name;
    if (!take_string(name, unescaped_) || !take_after_blanks(':')) return false;
    if (name != "key"sv) return !std::exchange(has_event_, true) && take_event(name);
    if (std::exchange(has_key_member_, true)) return false;
    skip_blanks();
    return take_word("null") || take_string(key_.emplace(), key_bytes_);
}

bool LineScanner::take_event(std::string_view name) {
    using namespace std::string_view_literals;
    if (name == "text"sv) return take_string(event_, event_bytes_);
    if (name == "data"sv) {
        std::optional<std::string> bytes = take_string(event_, unescaped_) ? from_base64(event_) : std::nullopt;
        if (bytes) event_ = event_bytes_ = std::move(*bytes);
        return bytes.has_value();
    }
    if (name != "json"sv) return false;
    event_bytes_.resize(std::max(event_bytes_.size(), static_cast<std::size_t>(end_ - at_)));
    to_ = event_bytes_.data();
    values_ = 0;
    name_checks_.clear();
    if (!copy_value(0)) return false;
    event_ = {event_bytes_.data(), to_};
    return true;
}

[[gnu::always_inline]] inline bool LineScanner::take_string(std::string_view& text, std::string& unescaped) {
    if (!take_after_blanks('"')) return false;
    const char* const begin = at_;
    at_ = behind_plain_ascii(begin, end_);
    text = {begin, at_};
    return take('"') || take_rest_of_string(text, unescaped);
}

bool LineScanner::take_rest_of_string(std::string_view& text, std::string& unescaped) {
    skip_plain_text();
    text = {text.data(), at_};
    if (take('"')) return true;
    unescaped = text;
    do {
        if (!take('\\') || !take_escape(unescaped)) return false;
        const char* const run = at_;
        skip_plain_text();
        unescaped += std::string_view{run, at_};
    } while (!take('"'));
    text = unescaped;
    return true;
}

bool LineScanner::take_escape(std::string& unescaped) {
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

bool LineScanner::take_code_unit(char32_t& unit) {
    if (!take('u') || end_ - at_ < 4) return false;
    for (int i = 0; i < 4; ++i) {
        const int digit = hex_value(*at_++);
        if (digit < 0) return false;
        unit = unit << 4 | static_cast<char32_t>(digit);
    }
    return true;
}

bool LineScanner::take_number() {
    const char* const begin = at_;
    const bool is_negative = take('-');
    const bool is_zero = take('0');
    if (!is_zero && !take_digits()) return false;
    if (take('.') && !take_digits()) return false;
    if (take('e') || take('E')) {
        if (!take('+')) take('-');
        const char* const exponent = at_;
        if (!take_digits() || at_ - exponent > 2) return false;
    }
    // The general parser turns -0 into 0.
    return at_ - begin <= kScannedNumberBytesMax && !(is_negative && is_zero && at_ - begin == 2);
}

bool LineScanner::take_digits() {
    const char* const begin = at_;
    while (at_ != end_ && *at_ >= '0' && *at_ <= '9') ++at_;
    return at_ != begin;
}

[[gnu::always_inline]] inline bool LineScanner::take_word(std::string_view word) {
    if (!std::string_view{at_, end_}.starts_with(word)) return false;
    at_ += word.size();
    return true;
}

[[gnu::always_inline]] inline bool LineScanner::take(char sign) {
    if (at_ == end_ || *at_ != sign) return false;
    ++at_;
    return true;
}

[[gnu::always_inline]] inline bool LineScanner::take_after_blanks(char sign) {
    skip_blanks();
    return take(sign);
}

[[gnu::always_inline]] inline void LineScanner::skip_blanks() {
    while (at_ != end_ && *at_ <= ' ' && (*at_ == ' ' || *at_ == '\t' || *at_ == '\r')) ++at_;
}

// Stops at a quote, a backslash, a control character or invalid UTF-8.
void LineScanner::skip_plain_text() {
    const char* at = behind_plain_ascii(at_, end_);
    while (at != end_ && (*at & 0x80) != 0) {
        const std::size_t length = code_point_at({at, end_}, 0).bytes;
        if (length == 1) break;
        at += length;
        if (at != end_ && (*at & 0x80) == 0) at = behind_plain_ascii(at, end_);
    }
    at_ = at;
}

bool LineScanner::copy_value(std::size_t depth) {
    skip_blanks();
    if (at_ == end_ || depth > kScannedLevelsMax || ++values_ > kScannedValuesMax) return false;
    if (*at_ == '"') return copy_string();
    if (copy_sign('{')) return copy_object(depth + 1);
    if (copy_sign('[')) return copy_array(depth + 1);
    const char* const begin = at_;
    if (!(*at_ >= 'a' ? take_word("true") || take_word("false") || take_word("null") : take_number())) return false;
    to_ = std::copy(begin, at_, to_);
    return true;
}

bool LineScanner::copy_object(std::size_t depth) {
    if (copy_sign('}')) return true;
    const auto outer = name_checks_.size();
    do {
        const char* const name = to_;
        if (!copy_string()) return false;
        // A copied name has only one spelling, so a repeated name repeats its check.
        name_checks_.push_back(crc32c(as_bytes(std::string_view{name, to_})));
        if (!copy_sign(':') || !copy_value(depth)) return false;
    } while (copy_sign(','));
    if (has_equal_numbers(std::span{name_checks_}.subspan(outer))) return false;
    name_checks_.resize(outer);
    return copy_sign('}');
}

bool LineScanner::copy_array(std::size_t depth) {
    if (copy_sign(']')) return true;
    do {
        if (!copy_value(depth)) return false;
    } while (copy_sign(','));
    return copy_sign(']');
}

bool LineScanner::copy_string() {
    skip_blanks();
    const char* const begin = at_;
    std::string_view text;
    if (!take_string(text, unescaped_)) return false;
    std::string_view quoted{begin, at_};
    if (text.data() == unescaped_.data()) {
        escaped_.clear();
        // \b and \f grow to six bytes, for which to_ may lack the room.
        if (!schema::append_string(escaped_, text) || escaped_.size() > quoted.size()) return false;
        quoted = escaped_;
    }
    to_ = std::copy(quoted.begin(), quoted.end(), to_);
    return true;
}

[[gnu::always_inline]] inline bool LineScanner::copy_sign(char sign) {
    if (!take_after_blanks(sign)) return false;
    *to_++ = sign;
    return true;
}

}  // namespace millrace::server::events
