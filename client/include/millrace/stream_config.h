// SPDX-License-Identifier: Apache-2.0
//
// A stream's scaling and retention policies. The server stores them with the stream, and every client can read them.
// Whether a server applies them depends on its version: this one applies the retention policy, but scales only on
// request.
#pragma once

#include <cstdint>

namespace millrace {

// When segments split and merge.
struct ScalingPolicy {
    enum class By : std::uint8_t { kHand, kEvents, kKibibytes };
    By by = By::kHand;
    // Target load per segment and second: 1 .. 2^31 - 1. Ignored with kHand (manual scaling).
    std::int32_t target_rate = 0;
    // Maximum number of parts to split a busy segment into: 1 .. 2^31 - 1. Ignored with kHand.
    std::int32_t split_max = 0;
    bool operator==(const ScalingPolicy&) const = default;
};

// How much of the stream, measured back from its tail, the server keeps when it periodically truncates the stream.
struct RetentionPolicy {
    enum class By : std::uint8_t { kNothing, kMilliseconds, kBytes };
    By by = By::kNothing;  // kNothing keeps everything
    // The minimum and maximum to keep; ignored with kNothing. 0 disables a bound; if both are 0, the server keeps
    // everything. The server deletes data beyond `least` as early as it can. With only `most`, it deletes nothing until
    // the stream exceeds that bound.
    std::int64_t least = 0;
    std::int64_t most = 0;
    bool operator==(const RetentionPolicy&) const = default;
};

struct StreamConfig {
    // Initial number of segments, and the minimum that scaling keeps. 1 .. 10,000.
    std::int32_t min_segments = 1;
    ScalingPolicy scaling{};
    RetentionPolicy retention{};
    bool operator==(const StreamConfig&) const = default;
};

}  // namespace millrace
