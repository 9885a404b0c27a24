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
std::string format(Level level, std::string_view event, std::initializer_list<Field> fields,
                   std::string_view context = {});
// " <key>=<value> ..."
void append_fields(std::string& line, std::initializer_list<Field> fields);
// Whether the key, such as "password" or "delegation_token", marks a secret. The log prints its value as ***.
bool is_secret_key(std::string_view key);

}  // namespace millrace::log_line
