// SPDX-License-Identifier: Apache-2.0
#include "common/schema/scalars.h"

#include <algorithm>
#include <chrono>
#include <cmath>
#include <limits>

namespace millrace::schema {
namespace {

constexpr std::int64_t kSecondsPerDay = 86'400;
// The years 1 to 9999, in days since 1970.
constexpr std::int64_t kFirstDay = -719'162;
constexpr std::int64_t kLastDay = 2'932'896;

bool take_char(std::string_view& rest, char wanted) {
    if (!rest.starts_with(wanted)) return false;
    rest.remove_prefix(1);
    return true;
}

std::string_view take_digits(std::string_view& rest, std::size_t most = std::string_view::npos) {
    const std::string_view digits = rest.substr(0, std::min(most, rest.find_first_not_of("0123456789")));
    rest.remove_prefix(digits.size());
    return digits;
}

bool take_fixed(std::string_view& rest, std::size_t width, unsigned most, unsigned& number) {
    const std::string_view digits = take_digits(rest, width);
    number = parse_number<unsigned>(digits).value_or(0);
    return digits.size() == width && number <= most;
}

void append_padded(std::string& out, std::int64_t number, int width) {
    out.append(static_cast<std::size_t>(width), '0');
    for (std::size_t at = out.size(); number > 0; number /= 10) out[--at] = static_cast<char>('0' + number % 10);
}

std::int64_t ticks_per_second(TimeForm form) {
    return form.digits == 3 ? 1000 : form.digits == 6 ? 1'000'000 : form.digits == 9 ? 1'000'000'000 : 1;
}

// The parts of a date, a time of day, or both, as a text has them.
struct SpelledTime {
    std::int64_t days = 0;
    std::int64_t seconds = 0;          // of the day
    std::string_view fraction;         // without zeros at its end
    std::optional<std::int64_t> east;  // the zone, in seconds east of Greenwich
};

bool take_date(std::string_view& rest, bool has_dashes, SpelledTime& time) {
    unsigned year = 0, month = 0, day = 0;
    if (!take_fixed(rest, 4, 9999, year) || take_char(rest, '-') != has_dashes || !take_fixed(rest, 2, 12, month) ||
        take_char(rest, '-') != has_dashes || !take_fixed(rest, 2, 31, day)) {
        return false;
    }
    const auto date = std::chrono::year{static_cast<int>(year)} / std::chrono::month{month} / std::chrono::day{day};
    if (date.ok()) time.days = std::chrono::sys_days{date}.time_since_epoch().count();
    return date.ok();
}

// Takes hours, minutes and seconds, as far as the text has them. Returns their number, or 0 if one is malformed.
int take_clock(std::string_view& rest, bool has_colons, std::int64_t& seconds) {
    int parts = 0;
    for (const unsigned unit : {3600u, 60u, 1u}) {
        const bool has_digit = !rest.empty() && rest.front() >= '0' && rest.front() <= '9';
        if (parts > 0 && !(has_colons ? take_char(rest, ':') : has_digit)) break;
        unsigned number = 0;
        if (!take_fixed(rest, 2, parts == 0 ? 23 : 59, number)) return 0;
        seconds += std::int64_t{number} * unit;
        ++parts;
    }
    return parts;
}

bool take_zone(std::string_view rest, SpelledTime& time) {
    if (rest.empty()) return true;
    take_char(rest, ' ');
    time.east = 0;
    if (rest == "Z" || rest == "z" || rest == "UTC") return true;
    const bool west = take_char(rest, '-');
    if (!west && !take_char(rest, '+')) return false;
    if (take_clock(rest, rest.find(':') != rest.npos, *time.east) == 0) return false;
    if (west) time.east = -*time.east;
    return rest.empty();
}

std::optional<SpelledTime> spelled_time(std::string_view text, bool has_date) {
    SpelledTime time;
    // ISO 8601 also has a basic format, 20261218T100030Z.
    const bool is_extended = !has_date || text.find('-') == 4;
    if (has_date) {
        if (!take_date(text, is_extended, time)) return std::nullopt;
        if (text.empty()) return time;
        if (!take_char(text, 'T') && !take_char(text, 't') && !take_char(text, ' ')) return std::nullopt;
    }
    const int parts = take_clock(text, is_extended, time.seconds);
    if (parts < 2) return std::nullopt;
    if (parts == 3 && (take_char(text, '.') || take_char(text, ','))) {
        time.fraction = take_digits(text);
        while (time.fraction.ends_with('0')) time.fraction.remove_suffix(1);
    }
    return take_zone(text, time) ? std::optional{time} : std::nullopt;
}

// Returns "" if the form keeps all of the time.
std::string misfit_of(const SpelledTime& time, TimeForm form) {
    using Kind = TimeForm::Kind;
    if (form.kind == Kind::kDate) {
        // pandas and JavaScript write a date as its midnight.
        const bool is_midnight = time.seconds == 0 && time.fraction.empty() && time.east.value_or(0) == 0;
        return is_midnight ? "" : "it has a time of day or a zone, which a date would lose";
    }
    if (form.kind == Kind::kInstant && !time.east) return "it lacks a zone; add Z for UTC, or an offset such as +01:00";
    if (form.kind != Kind::kInstant && time.east) return "it has a zone, which this type would lose";
    if (std::ssize(time.fraction) <= form.digits) return "";
    return "it has too many digits after the point; round it to " + std::to_string(form.digits);
}

std::optional<Instant> fitting_time(std::string_view text, TimeForm form) {
    const std::optional<SpelledTime> time = spelled_time(text, form.kind != TimeForm::Kind::kTimeOfDay);
    if (!time || !misfit_of(*time, form).empty()) return std::nullopt;
    std::string nanos{time->fraction};
    nanos.resize(9, '0');
    return Instant{time->days * kSecondsPerDay + time->seconds - time->east.value_or(0),
                   parse_number<std::int32_t>(nanos).value_or(0)};
}

void negate(std::string& bytes) {
    unsigned carry = 1;
    for (auto byte = bytes.rbegin(); byte != bytes.rend(); ++byte) {
        carry += static_cast<unsigned char>(~*byte);
        *byte = static_cast<char>(carry);
        carry >>= 8;
    }
}

bool has_top_bit(char byte) { return (byte & 0x80) != 0; }

}  // namespace

std::optional<Decimal> Decimal::parse(std::string_view text) {
    Decimal number;
    number.negative = take_char(text, '-');
    number.digits = take_digits(text);
    if (number.digits.empty()) return std::nullopt;
    if (take_char(text, '.')) {
        const std::string_view fraction = take_digits(text);
        number.digits += fraction;
        number.exponent = -std::ssize(fraction);
    }
    if (take_char(text, 'e') || take_char(text, 'E')) {
        take_char(text, '+');
        const auto exponent = parse_number<std::int32_t>(std::exchange(text, {}));
        if (!exponent) return std::nullopt;
        number.exponent += *exponent;
    }
    if (!text.empty()) return std::nullopt;
    for (; number.digits.ends_with('0'); ++number.exponent) number.digits.pop_back();
    number.digits.erase(0, number.digits.find_first_not_of('0'));
    return number.digits.empty() ? Decimal{} : number;
}

std::optional<std::string> Decimal::scaled(std::int64_t scale, std::size_t most) const {
    if (digits.empty()) return "0";
    const std::int64_t zeros = exponent + scale;
    if (zeros < 0 || digits.size() + static_cast<std::size_t>(zeros) > most) return std::nullopt;
    return digits + std::string(static_cast<std::size_t>(zeros), '0');
}

std::optional<double> double_in(const Json& value) {
    if (value.text == "NaN") return std::numeric_limits<double>::quiet_NaN();
    if (value.text == "Infinity") return std::numeric_limits<double>::infinity();
    if (value.text == "-Infinity") return -std::numeric_limits<double>::infinity();
    // The parser of JSON has refused large numbers, so a failure means a number that is too small.
    if (value.is(Json::Kind::kNumber)) return parse_number<double>(value.text).value_or(0.0);
    return Decimal::parse(value.text) ? parse_number<double>(value.text) : std::nullopt;
}

std::optional<float> float_in(const Json& value) {
    const std::optional<double> wide = double_in(value);
    if (!wide) return std::nullopt;
    if (!std::isfinite(*wide)) return static_cast<float>(*wide);
    if (const auto number = parse_number<float>(value.text)) return number;
    if (std::abs(*wide) < 1) return static_cast<float>(*wide);
    return std::nullopt;
}

std::optional<std::string> decimal_bytes(std::string_view text, std::size_t precision, std::size_t scale,
                                         std::size_t size) {
    const std::optional<Decimal> number = Decimal::parse(text);
    const auto digits = number ? number->scaled(static_cast<std::int64_t>(scale), precision) : std::nullopt;
    if (!digits) return std::nullopt;
    std::string bytes(digits->size() / 2 + 2, '\0');
    for (const char digit : *digits) {
        auto carry = static_cast<unsigned>(digit - '0');
        for (auto byte = bytes.rbegin(); byte != bytes.rend(); ++byte) {
            carry += static_cast<unsigned char>(*byte) * 10u;
            *byte = static_cast<char>(carry);
            carry >>= 8;
        }
    }
    if (number->negative) negate(bytes);
    const char sign = bytes.front();
    while (bytes.size() > 1 && bytes[0] == sign && has_top_bit(bytes[1]) == number->negative) bytes.erase(0, 1);
    if (size == 0) return bytes;
    if (bytes.size() > size) return std::nullopt;
    return std::string(size - bytes.size(), sign) + bytes;
}

bool append_decimal(std::string& out, std::string_view bytes, std::size_t scale) {
    if (bytes.size() > kDecimalDigitsMax) return false;
    std::string rest{bytes};
    if (!rest.empty() && has_top_bit(rest.front())) {
        negate(rest);
        out += '-';
    }
    std::string digits;
    for (std::size_t first = 0; (first = rest.find_first_not_of('\0', first)) != rest.npos;) {
        unsigned remainder = 0;
        for (std::size_t at = first; at < rest.size(); ++at) {
            remainder = remainder << 8 | static_cast<unsigned char>(rest[at]);
            rest[at] = static_cast<char>(remainder / 10);
            remainder %= 10;
        }
        digits += static_cast<char>('0' + remainder);
    }
    digits.resize(std::max(digits.size(), scale + 1), '0');
    if (scale > 0) digits.insert(scale, 1, '.');
    out.append(digits.rbegin(), digits.rend());
    return true;
}

bool append_time(std::string& out, TimeForm form, std::int64_t ticks) {
    using Kind = TimeForm::Kind;
    const std::int64_t per_second = ticks_per_second(form);
    const std::int64_t per_day = form.kind == Kind::kDate ? 1 : per_second * kSecondsPerDay;
    const std::int64_t days = ticks / per_day - (ticks % per_day < 0 ? 1 : 0);
    const std::int64_t in_day = (ticks % per_day + per_day) % per_day;
    if (days < kFirstDay || days > kLastDay || (form.kind == Kind::kTimeOfDay && days != 0)) return false;
    out += '"';
    if (form.kind != Kind::kTimeOfDay) {
        const std::chrono::year_month_day date{std::chrono::sys_days{std::chrono::days{days}}};
        append_padded(out, static_cast<int>(date.year()), 4);
        append_padded(out += '-', static_cast<unsigned>(date.month()), 2);
        append_padded(out += '-', static_cast<unsigned>(date.day()), 2);
        if (form.kind != Kind::kDate) out += 'T';
    }
    if (form.kind != Kind::kDate) {
        const std::int64_t seconds = in_day / per_second;
        append_padded(out, seconds / 3600, 2);
        append_padded(out += ':', seconds / 60 % 60, 2);
        append_padded(out += ':', seconds % 60, 2);
        if (form.digits > 0) append_padded(out += '.', in_day % per_second, form.digits);
    }
    out += form.kind == Kind::kInstant ? "Z\"" : "\"";
    return true;
}

std::optional<Instant> instant_in(std::string_view text) { return fitting_time(text, {TimeForm::Kind::kInstant, 9}); }

std::string time_fault(std::string_view text, TimeForm form) {
    const std::optional<SpelledTime> time = spelled_time(text, form.kind != TimeForm::Kind::kTimeOfDay);
    return time ? misfit_of(*time, form) : "";
}

std::optional<std::int64_t> ticks_in(std::string_view text, TimeForm form) {
    const std::optional<Instant> time = fitting_time(text, form);
    if (!time) return std::nullopt;
    if (form.kind == TimeForm::Kind::kDate) return time->seconds / kSecondsPerDay;
    std::int64_t seconds = time->seconds;
    std::int64_t part = time->nanos / (1'000'000'000 / ticks_per_second(form));
    if (seconds < 0) {
        // The earliest second that fits does so only in part.
        ++seconds;
        part -= ticks_per_second(form);
    }
    std::int64_t ticks = 0;
    if (__builtin_mul_overflow(seconds, ticks_per_second(form), &ticks) ||
        __builtin_add_overflow(ticks, part, &ticks)) {
        return std::nullopt;
    }
    return ticks;
}

}  // namespace millrace::schema
