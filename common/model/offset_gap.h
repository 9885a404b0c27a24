// SPDX-License-Identifier: Apache-2.0
//
// The gap that a partition's offsets get when its newest records may be lost (docs/formats/topics.md, "Recovery").
#pragma once

#include <algorithm>
#include <cstdint>
#include <iterator>

namespace millrace {

// Clients may have seen the lost records. The offsets go on at least this much higher, so that none names two records,
// unless a partition has lost even more.
inline constexpr std::int64_t kRecoveryOffsetGap = std::int64_t{1} << 32;
// A partition remembers the bounds of its newest gaps: the first skipped offset and the next used one of each, in
// order.
inline constexpr int kGapBoundsMax = 16;

// Where a partition goes on that has lost its records from `end` on. A second restore of one backup knows nothing of
// the first, so the offset is the time in microseconds. That stays exact in JSON's numbers.
constexpr std::int64_t offset_behind_gap(std::int64_t end, std::int64_t now_ms) {
    const std::int64_t by_clock = std::clamp<std::int64_t>(now_ms, 0, (std::int64_t{1} << 53) / 1000) * 1000;
    const std::int64_t lacking = std::max<std::int64_t>(end + kRecoveryOffsetGap - by_clock, 0);
    // Whole steps keep the results of two moments apart, also if the offsets are ahead of the clock.
    return by_clock + (lacking + kRecoveryOffsetGap - 1) / kRecoveryOffsetGap * kRecoveryOffsetGap;
}

// Counts the offsets from `from` up to `to` that lie in no gap.
template <class Bounds>
std::int64_t offsets_between(std::int64_t from, std::int64_t to, const Bounds& gaps) {
    if (to <= from) return 0;
    std::int64_t count = to - from;
    for (auto gap = std::begin(gaps); std::end(gaps) - gap >= 2; gap += 2)
        count -= std::clamp<std::int64_t>(gap[1], from, to) - std::clamp<std::int64_t>(gap[0], from, to);
    return count;
}

}  // namespace millrace
