// SPDX-License-Identifier: Apache-2.0
//
// Writes the JSON lines of the log and of the audit log. Pure; any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace millrace::telemetry {

// Appends a quoted string. Bytes that are not UTF-8 become U+FFFD. A text that would take over `bytes_max` between the
// quotes ends early, with "...".
void append_json_string(std::string& line, std::string_view text, std::size_t bytes_max = SIZE_MAX);

// "2026-03-01T12:00:00.123Z"
std::string utc_text(std::int64_t wall_ms);

// Turns a line of log_line::format() into an object with time, level, message, and a string for each field. A key that
// the object has already gets a final "_".
std::string log_line_as_json(std::int64_t wall_ms, std::string_view line);

}  // namespace millrace::telemetry
