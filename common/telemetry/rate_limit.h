// SPDX-License-Identifier: Apache-2.0
//
// Throttles a log line that can repeat: allows a number of lines in each period and counts the rest. A period begins
// with its first line. Give one object the times of one clock. Thread rule: one executor, or the owner's lock.
//
//     RateLimit warnings_{std::chrono::minutes{1}};
//     if (warnings_.line(clock.now())) MR_LOG_WARN(...);
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <utility>

namespace millrace {

class RateLimit {
public:
    template <class Timeline>
    using Time = std::chrono::time_point<Timeline, std::chrono::nanoseconds>;

    constexpr explicit RateLimit(std::chrono::nanoseconds period, std::uint32_t lines_max = 1)
        : period_{period}, lines_max_{lines_max} {}

    // Returns nothing if the caller should drop the line; otherwise the number of lines dropped since the last one.
    template <class Timeline>
    std::optional<std::uint64_t> line(Time<Timeline> now) {
        if (!in_period(now)) {
            period_began_ = now.time_since_epoch();
            lines_ = 0;
        }
        if (lines_ >= lines_max_) {
            ++dropped_;
            return std::nullopt;
        }
        ++lines_;
        return take_dropped();
    }

    // A clock that steps back ends the period, too.
    template <class Timeline>
    bool in_period(Time<Timeline> now) const {
        const std::chrono::nanoseconds age = now.time_since_epoch() - period_began_;
        return lines_ > 0 && age.count() >= 0 && age < period_;
    }

    std::uint64_t take_dropped() { return std::exchange(dropped_, 0); }

private:
    std::chrono::nanoseconds period_;
    std::uint32_t lines_max_;
    std::chrono::nanoseconds period_began_{};
    std::uint32_t lines_ = 0;
    std::uint64_t dropped_ = 0;
};

// The limit for lines that peers can trigger at will.
inline constexpr RateLimit kPeerLogLimit{std::chrono::seconds{10}, 10};

}  // namespace millrace
