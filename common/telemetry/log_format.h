// SPDX-License-Identifier: Apache-2.0
//
// Formats log lines. Any thread.
#pragma once

#include <initializer_list>
#include <string>
#include <string_view>

#include "common/telemetry/log.h"

namespace millrace::log_line {

std::string_view to_string(Level level);  // "warn"

// Maximum line length. A longer line is truncated and ends in "...".
inline constexpr std::size_t kLineBytesMax = 16 * 1024;

// Formats "<level> <event> <key>=<value> ...". Quotes a value, with C escapes, if it is empty or contains spaces,
// quotes, an equals sign, a backslash or control characters. This keeps each line on one line and parseable.
std::string format(Level level, std::string_view event, std::initializer_list<Field> fields);
// " <key>=<value> ..."
void append_fields(std::string& line, std::initializer_list<Field> fields);
// Whether the key, such as "password" or "delegation_token", marks a secret. The log prints its value as ***.
bool is_secret_key(std::string_view key);
// The remedy for damaged data or for data of a newer version, and empty for other errors. `error` is the text of
// Error::to_string(). A parser knows neither the kind of server nor the remedy, so the log and the commands add it.
std::string_view help_for(std::string_view error);

}  // namespace millrace::log_line
