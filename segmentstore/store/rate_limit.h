// SPDX-License-Identifier: Apache-2.0
//
// Rate-limits log lines that peers can trigger at will. Allows a few lines per period and counts the rest.
// Thread rule: one executor.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>

#include "common/runtime/clock.h"

namespace millrace::segmentstore {

class RateLimit {
public:
    static constexpr std::uint32_t kLinesPerPeriod = 10;
    static constexpr std::chrono::seconds kPeriod{10};

    explicit RateLimit(const Clock& clock) : clock_{clock} {}

    // Returns nothing if the caller should drop the line; otherwise the number of lines dropped since the last one.
    std::optional<std::uint64_t> line() {
        const MonotonicTime now = clock_.now();
        if (!period_began_ || now - *period_began_ >= kPeriod) {
            period_began_ = now;
            lines_ = 0;
        }
        if (lines_ >= kLinesPerPeriod) {
            ++dropped_;
            return std::nullopt;
        }
        ++lines_;
        const std::uint64_t dropped = dropped_;
        dropped_ = 0;
        return dropped;
    }

private:
    const Clock& clock_;
    std::optional<MonotonicTime> period_began_;
    std::uint32_t lines_ = 0;
    std::uint64_t dropped_ = 0;
};

}  // namespace millrace::segmentstore
