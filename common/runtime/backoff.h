// SPDX-License-Identifier: Apache-2.0
//
// The pauses between the attempts of a retry loop. The caller does the waiting.
// Thread rule: a plain value.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <utility>

#include "common/runtime/random.h"

namespace millrace {

class Backoff {
public:
    using Duration = std::chrono::nanoseconds;

    // Each pause is `factor` times the one before, up to `longest`. Only next(Random&) applies `jitter`.
    constexpr Backoff(Duration first, Duration longest, double jitter = 0, int factor = 2)
        : first_{first}, longest_{longest}, jitter_{jitter}, factor_{factor}, pause_{first} {}

    Duration next() { return std::exchange(pause_, pause_ > longest_ / factor_ ? longest_ : pause_ * factor_); }

    // Adds a random number of whole milliseconds, less than `jitter` times the pause, so that callers who failed
    // together do not retry together.
    Duration next(Random& random) {
        const Duration pause = next();
        const auto spread_ms = std::chrono::duration_cast<std::chrono::milliseconds>(pause * jitter_).count();
        const std::uint64_t extra_ms = random.between(0, std::max<std::uint64_t>(spread_ms, 1));
        return pause + std::chrono::milliseconds{extra_ms};
    }

    // Whether the next pause is the longest.
    bool at_longest() const { return pause_ == longest_; }
    void reset() { pause_ = first_; }

private:
    Duration first_;
    Duration longest_;
    double jitter_;
    int factor_;
    Duration pause_;
};

}  // namespace millrace
