// SPDX-License-Identifier: Apache-2.0
#include "server/os/wall_time.h"

#include <re2/re2.h>

#include <algorithm>
#include <array>
#include <cmath>
#include <ctime>
#include <optional>
#include <utility>

#include "common/base/text.h"
#include "server/os/clocks.h"

namespace millrace {
namespace {

namespace chrono = std::chrono;

std::time_t unix_seconds(Instant time) { return chrono::floor<chrono::seconds>(time).time_since_epoch().count(); }

std::tm local_fields(Instant time) {
    const std::time_t seconds = unix_seconds(time);
    std::tm fields{};
    ::tzset();
    ::localtime_r(&seconds, &fields);
    return fields;
}

std::string format_fields(const std::tm& fields, const char* pattern) {
    std::array<char, 128> text{};
    return {text.data(), std::strftime(text.data(), text.size(), pattern, &fields)};
}

// "+01:00"
std::string offset_text(Instant time) { return format_local(time, "%z").insert(3, ":"); }

Error not_a_time(std::string_view text, const std::string& why) {
    return Error{ErrorCode::kInvalidArgument, "'" + std::string{text.substr(0, 100)} + "' is not a time: " + why};
}

// Returns 0 for an empty string. REQUIRES: at most nine digits.
int digits_value(const std::string& digits) { return digits.empty() ? 0 : std::stoi(digits); }

// A bare number is not an age, because it could also be a year or a Unix time.
std::optional<chrono::milliseconds> parse_age(const std::string& text) {
    static const RE2 kPart{
        R"( *(\d{1,12}(?:\.\d{1,9})?) *(ms|s(?:ec(?:ond)?s?)?|m(?:in(?:ute)?s?)?|h(?:ours?)?|d(?:ays?)?|w(?:eeks?)?))"};
    constexpr std::string_view kUnits = "smhdw";
    constexpr std::array kUnitMs{1e3, 60e3, 3600e3, 86'400e3, 604'800e3};
    constexpr double kOldestMs = 1000 * 365 * 86'400e3;
    re2::StringPiece rest{text};
    std::optional<double> ms;
    double number = 0;
    std::string unit;
    while (RE2::Consume(&rest, kPart, &number, &unit)) {
        ms = ms.value_or(0) + number * (unit == "ms" ? 1 : kUnitMs.at(kUnits.find(unit.front())));
    }
    if (!ms || (!rest.empty() && rest != " ago")) return std::nullopt;
    return chrono::milliseconds{std::llround(std::min(*ms, kOldestMs))};
}

// `reading` is what a local clock shows, counted as if it were UTC. mktime() would hide gaps and overlaps, so this
// tries the offsets of the day before and of the day after.
Result<ParsedTime> resolve_local(std::string_view text, Instant reading, bool whole_day) {
    const Instant by_old_offset = reading - local_offset(reading - chrono::days{1});
    const Instant by_new_offset = reading - local_offset(reading + chrono::days{1});
    const bool old_fits = by_old_offset + local_offset(by_old_offset) == reading;
    const bool new_fits = by_new_offset + local_offset(by_new_offset) == reading;
    // If a clock change skips midnight, the day starts at the change.
    if (!old_fits && !new_fits && !whole_day) {
        return not_a_time(text, "this machine's clocks skip it when they change to " + local_zone(by_old_offset) +
                                    ". Choose another time, or add an offset such as " + offset_text(by_old_offset));
    }
    const Instant time = new_fits && !old_fits ? by_new_offset : by_old_offset;
    std::string remark =
        std::string{text} + " in this machine's time zone (" + local_zone(time) + ") is " + format_utc(time);
    if (old_fits && new_fits && by_old_offset != by_new_offset) {
        remark += ". That local time occurs twice; add " + offset_text(by_new_offset) + " for the second occurrence";
    }
    return ParsedTime{time, std::move(remark)};
}

// The parts of a calendar time as the user wrote them; missing parts are empty.
struct TimeParts {
    std::string year, month, day, hour, minute, second, fraction, zone, sign, zone_hours, zone_minutes;
};

std::optional<TimeParts> split_time(const std::string& text) {
    static const RE2 kSyntax{R"((?i)(?:(\d{4})-(\d\d?)-(\d\d?))?)"
                             R"((?:(?:^|T| +)(\d\d?)(?::(\d\d)(?::(\d\d)(?:[.,](\d+))?)?)?)?)"
                             R"( *(Z|UTC|GMT|(?:UTC|GMT)?([+-])(\d\d?)(?::?(\d\d))?)?)"};
    TimeParts parts;
    if (!RE2::FullMatch(text, kSyntax, &parts.year, &parts.month, &parts.day, &parts.hour, &parts.minute, &parts.second,
                        &parts.fraction, &parts.zone, &parts.sign, &parts.zone_hours, &parts.zone_minutes)) {
        return std::nullopt;
    }
    if (parts.year.empty() && parts.minute.empty()) return std::nullopt;
    // In "2026-12-18-10:00" the user means ten o'clock, not an offset.
    if (parts.hour.empty() && parts.zone.starts_with('-')) return std::nullopt;
    return parts;
}

Result<ParsedTime> resolve_parts(std::string_view text, const TimeParts& parts, Instant now) {
    const chrono::hours zone_hours{digits_value(parts.zone_hours)};
    const chrono::minutes zone_minutes{digits_value(parts.zone_minutes)};
    if (zone_hours.count() > 23 || zone_minutes.count() > 59) return not_a_time(text, "an offset is at most 23:59");
    const chrono::seconds offset = (zone_hours + zone_minutes) * (parts.sign == "-" ? -1 : 1);

    chrono::year_month_day date{chrono::floor<chrono::days>(now + (parts.zone.empty() ? local_offset(now) : offset))};
    if (!parts.year.empty())
        date = chrono::year{digits_value(parts.year)} / digits_value(parts.month) / digits_value(parts.day);
    if (!date.month().ok())
        return not_a_time(text, "there is no month " + parts.month + "; the order is year-month-day");
    if (!date.ok()) return not_a_time(text, "that month has no day " + parts.day);

    const chrono::minutes minute{digits_value(parts.minute)};
    const chrono::seconds second{digits_value(parts.second)};  // 60 is a leap second
    const auto of_day = chrono::hours{digits_value(parts.hour)} + minute + second +
                        chrono::milliseconds{digits_value((parts.fraction + "000").substr(0, 3))};
    if (minute.count() > 59 || second.count() > 60 || of_day > chrono::days{1}) {
        return not_a_time(text, "the time of day must lie between 00:00 and 24:00, with minutes and seconds below 60");
    }
    const Instant reading = chrono::sys_days{date} + of_day;
    if (parts.zone.empty()) return resolve_local(text, reading, parts.hour.empty());
    return ParsedTime{reading - offset};
}

}  // namespace

Instant instant_now() { return Instant{chrono::milliseconds{unix_now_ms()}}; }

Result<ParsedTime> parse_time(std::string_view text, Instant now) {
    text = trimmed(text);
    if (text == "now") return ParsedTime{now};
    if (text == "today" || text == "yesterday") {
        const auto today = chrono::floor<chrono::days>(now + local_offset(now));
        return resolve_local(text, text == "today" ? today : today - chrono::days{1}, true);
    }
    if (const auto age = parse_age(std::string{text})) return ParsedTime{now - *age};
    if (const auto parts = split_time(std::string{text})) return resolve_parts(text, *parts, now);
    return not_a_time(text,
                      "write 2026-12-18, '2026-12-18 10:00', 2026-12-18T10:00:30Z, 2026-12-18T10:00+01:00, or an age "
                      "with a unit, such as 90s, 2h or 7d");
}

std::string format_utc(Instant time) {
    const std::time_t seconds = unix_seconds(time);
    std::tm fields{};
    ::gmtime_r(&seconds, &fields);
    const auto ms = (time - chrono::floor<chrono::seconds>(time)).count();
    return format_fields(fields, "%Y-%m-%dT%H:%M:%S") + (ms == 0 ? "" : "." + std::to_string(1000 + ms).substr(1)) +
           "Z";
}

std::string format_local(Instant time, const char* pattern) { return format_fields(local_fields(time), pattern); }

std::string local_zone(Instant time) {
    const std::string name = format_local(time, "%Z");
    return name == "UTC" && local_offset(time).count() == 0 ? name : name + ", UTC" + offset_text(time);
}

chrono::seconds local_offset(Instant time) { return chrono::seconds{local_fields(time).tm_gmtoff}; }

}  // namespace millrace
