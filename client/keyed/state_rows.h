// SPDX-License-Identifier: Apache-2.0
//
// The rows that a key of any bytes and length has in a table of states (docs/formats/workers.md#rows). Any thread.
#pragma once

#include <array>
#include <string>
#include <string_view>

#include "client/keyed/event_time.h"
#include "common/base/result.h"

namespace millrace::client::keyed {

inline constexpr std::string_view kHashedRowPrefix = "#millrace=";
inline constexpr std::string_view kTimerRowPrefix = "#millrace@";

using KeyHash = std::array<char, 16>;
KeyHash hash_of_key(std::string_view key);

// Returns the name of the key's row, or an empty string if the key itself is that name.
std::string hashed_row_name(std::string_view key, int key_bytes);

// The value of a row with a hashed name.
std::string encode_hashed_row(std::string_view key, std::string_view state);
// Returns the state. Errors: kCorrupt (also the row of another key), kUnsupported (a newer version).
Result<std::string> decode_hashed_row(std::string_view key, std::string_view value);
// The same errors.
Result<std::string> key_of_hashed_row(std::string_view value);

// ---- Timers ----

// The value of a timer row.
struct KeyTimes {
    std::int64_t timer = kNoTime;
    std::int64_t used = 0;       // a wall time since which no function has run for the key
    std::int64_t due = kNoTime;  // the time of its due row; without one, it has no timer row either
    bool operator==(const KeyTimes&) const = default;
};
std::string timer_row_name(const KeyHash& hash);
std::string encode_timer_row(const KeyTimes& times);
// The same errors.
Result<KeyTimes> decode_timer_row(std::string_view value);

inline constexpr std::int64_t kDueMsMax = (1LL << 48) - 1;
// So many bytes of a due row's name precede the hash. Its value is that of a hashed row with an empty state.
inline constexpr std::size_t kDueRowTimeEnd = 16;
std::string due_row_name(std::int64_t time, const KeyHash& hash);
std::int64_t time_of_due_row(std::string_view name);

}  // namespace millrace::client::keyed
