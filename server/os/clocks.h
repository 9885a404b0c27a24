// SPDX-License-Identifier: Apache-2.0
//
// The machine's clocks, for code that runs outside the runtime. Any thread.
#pragma once

#include <cstdint>

namespace millrace {

// Monotonic nanoseconds.
std::int64_t now_ns();
// Wall-clock milliseconds since 1970.
std::int64_t unix_now_ms();
// Returns at once when `when` has passed.
void sleep_until_ns(std::int64_t when);

}  // namespace millrace
