// SPDX-License-Identifier: Apache-2.0
//
// Tells whether the bytes that wait for long-term storage keep growing. They rise and fall with each window, so it
// compares the lowest values of three periods in a row: short periods for an overload, and long ones for a slow creep.
// Pure.
#pragma once

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdint>

#include "common/runtime/clock.h"

namespace millrace::segmentstore {

class BacklogTrend {
public:
    // A healthy store may have up to `usual_bytes` waiting.
    explicit BacklogTrend(std::uint64_t usual_bytes) : usual_bytes_{usual_bytes} {}

    // Call this every few seconds.
    void note(std::uint64_t bytes, MonotonicTime now) {
        bytes_ = bytes;
        for (Periods& periods : periods_) {
            periods.low = std::min(periods.low, bytes);
            if (now < periods.end) continue;
            periods.lows = {periods.lows[1], periods.lows[2], periods.low};
            periods.low = bytes;
            periods.end = now + periods.length;
        }
    }

    bool grows() const {
        return std::ranges::any_of(periods_, [this](const Periods& periods) {
            const auto& [first, second, third] = periods.lows;
            return first + kRiseMin <= second && second + kRiseMin <= third && third <= periods.low &&
                   third > usual_bytes_;
        });
    }
    std::uint64_t bytes() const { return bytes_; }

private:
    static constexpr std::uint64_t kRiseMin = 32 * 1024 * 1024;

    struct Periods {
        std::chrono::seconds length;
        MonotonicTime end{};
        std::uint64_t low = 0;                // of the present period
        std::array<std::uint64_t, 3> lows{};  // the oldest first
    };

    const std::uint64_t usual_bytes_;
    std::uint64_t bytes_ = 0;
    std::array<Periods, 3> periods_{
        {{std::chrono::seconds{12}}, {std::chrono::minutes{2}}, {std::chrono::minutes{20}}}};
};

}  // namespace millrace::segmentstore
