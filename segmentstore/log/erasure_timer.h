// SPDX-License-Identifier: Apache-2.0
//
// Schedules the rounds in which a part of the server erases deleted data from its files. Pure.
#pragma once

#include <algorithm>
#include <chrono>

#include "common/runtime/clock.h"

namespace millrace::log {

class ErasureTimer {
public:
    // The first round comes early, because earlier processes may have left deleted data of any age.
    static constexpr std::chrono::nanoseconds kFirstRoundAfter = std::chrono::minutes{10};

    // A period of zero turns the rounds off.
    ErasureTimer(std::chrono::nanoseconds period, MonotonicTime now) : period_{period} {
        if (period_.count() > 0) due_ = now + std::min(period_, kFirstRoundAfter);
    }

    // MonotonicTime::max() if the rounds are off.
    MonotonicTime due() const { return due_; }
    // Makes the next round due one period from now.
    void restart(MonotonicTime now) {
        if (period_.count() > 0) due_ = now + period_;
    }

private:
    std::chrono::nanoseconds period_;
    MonotonicTime due_ = MonotonicTime::max();
};

}  // namespace millrace::log
