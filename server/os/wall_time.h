// SPDX-License-Identifier: Apache-2.0
//
// Parses and formats wall-clock times. The local time zone is libc's: TZ, or else /etc/localtime. Any thread.
#pragma once

#include <chrono>
#include <string>
#include <string_view>

#include "common/base/result.h"

namespace millrace {

using Instant = std::chrono::sys_time<std::chrono::milliseconds>;

Instant instant_now();

struct ParsedTime {
    Instant time;
    // For a time without a zone: a sentence that tells the user which zone applied. Otherwise empty.
    std::string remark{};
};

// Accepts "2026-12-18", "2026-12-18T10:00", "2026-12-18 10:00:30.25", each with an optional zone ("Z", "UTC", "+01",
// "+0100", "+01:00"); "10:00" (today); "now", "today", "yesterday"; and an age: "2h", "1h30m", "2 hours ago".
// A local time that occurs twice means the first occurrence. kInvalidArgument: bad syntax, an impossible date, or a
// local time that the zone skips.
Result<ParsedTime> parse_time(std::string_view text, Instant now);

// "2026-12-18T10:00:00Z", with milliseconds if there are any.
std::string format_utc(Instant time);
// Formats the time in the local zone, using a strftime pattern.
std::string format_local(Instant time, const char* pattern);
// The local zone at that time: "CET, UTC+01:00", or "UTC".
std::string local_zone(Instant time);
// Local time minus UTC.
std::chrono::seconds local_offset(Instant time);

}  // namespace millrace
