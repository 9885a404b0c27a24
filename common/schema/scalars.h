// SPDX-License-Identifier: Apache-2.0
//
// Numbers, decimals and times, between their forms in JSON and in events. Pure functions.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "common/base/text.h"
#include "common/schema/json.h"

namespace millrace::schema {

// Converting a decimal takes quadratic time.
inline constexpr std::size_t kDecimalDigitsMax = 150;

// digits x 10^exponent
struct Decimal {
    static std::optional<Decimal> parse(std::string_view text);
    // Returns the digits of this number x 10^scale. Returns nothing for a fraction, or for more than `most` digits.
    std::optional<std::string> scaled(std::int64_t scale, std::size_t most) const;

    bool negative = false;
    std::string digits;  // without zeros at either end
    std::int64_t exponent = 0;
};

// Accepts 1.0 and 1e3 too.
template <class Integer>
std::optional<Integer> integer_in(std::string_view text) {
    if (const auto plain = parse_number<Integer>(text)) return plain;
    const std::optional<Decimal> number = Decimal::parse(text);
    const std::optional<std::string> digits = number ? number->scaled(0, 20) : std::nullopt;
    if (!digits) return std::nullopt;
    return parse_number<Integer>((number->negative ? "-" : "") + *digits);
}

// These reverse append_real(), and take a number in quotes too. They return nothing for a number that is too large.
std::optional<double> double_in(const Json& value);
std::optional<float> float_in(const Json& value);

// The bytes are a big-endian two's complement. A `size` of 0 asks for as few as possible.
std::optional<std::string> decimal_bytes(std::string_view text, std::size_t precision, std::size_t scale,
                                         std::size_t size);
// Returns false if the number is far beyond kDecimalDigitsMax.
bool append_decimal(std::string& out, std::string_view bytes, std::size_t scale);

struct TimeForm {
    enum class Kind : std::uint8_t { kNone, kDate, kTimeOfDay, kInstant, kLocal };
    Kind kind = Kind::kNone;
    int digits = 0;  // a tick is 10^-digits seconds; the tick of a date is a day
};

// Appends a quoted time of ISO 8601. Returns false, and appends nothing, outside the day or the years 1 to 9999.
bool append_time(std::string& out, TimeForm form, std::int64_t ticks);
// Takes the spellings of ISO 8601 and of SQL. Only an instant has a zone, and it needs one. Refuses digits that the
// form would lose.
std::optional<std::int64_t> ticks_in(std::string_view text, TimeForm form);
// Says why ticks_in() refuses a text that is a time. Returns "" for any other text.
std::string time_fault(std::string_view text, TimeForm form);

struct Instant {
    std::int64_t seconds = 0;  // since 1970
    std::int32_t nanos = 0;    // never negative
};
// Like ticks_in(), but for all years from 0 to 9999, whose nanoseconds exceed 64 bits.
std::optional<Instant> instant_in(std::string_view text);

}  // namespace millrace::schema
