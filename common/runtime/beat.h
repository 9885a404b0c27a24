// SPDX-License-Identifier: Apache-2.0
//
// Puts periodic work on a common beat. Waking an idle thread costs more than most such work does, so timers that fire
// together are much cheaper than timers that drift apart.
#pragma once

#include <chrono>

#include "common/runtime/clock.h"

namespace millrace {

// The next multiple of `period` on the clock. It lies in the future, at most `period` away.
inline MonotonicTime next_beat(const Clock& clock, std::chrono::nanoseconds period) {
    const MonotonicTime now = clock.now();
    return now + (period - now.time_since_epoch() % period);
}

}  // namespace millrace
