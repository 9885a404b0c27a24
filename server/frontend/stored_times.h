// SPDX-License-Identifier: Apache-2.0
//
// Learns when a segment stored its bytes. A store maps only seconds to positions, and an old second can cost it
// a read from long-term storage, so this asks as little as it can. A plain value.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>

namespace millrace::server {

class StoredTimes {
public:
    // The bytes from `position` on were stored in this second or later. An event begins there.
    struct Point {
        std::int64_t second = 0;
        std::int64_t position = 0;
    };

    StoredTimes() = default;
    StoredTimes(std::int64_t last_ms, std::int64_t length)
        : positions_{{0, 0}, {std::max<std::int64_t>(last_ms, 0) / 1000 + 1, length}} {}

    // The second to ask about next for the bytes from `from` to `to`. Empty once their seconds are known; with
    // `roughly`, once each is known to an eighth of the time that they span.
    std::optional<std::int64_t> question(std::int64_t from, std::int64_t to, bool roughly) const {
        std::optional<std::int64_t> first;
        std::int64_t last = 0;
        std::int64_t low = 0;
        std::int64_t high = 0;
        for (auto one = positions_.begin(), next = std::next(one); next != positions_.end(); one = next++) {
            if (std::max(one->second, from) >= std::min(next->second, to)) continue;
            first = first.value_or(one->first);
            last = next->first;
            if (next->first - one->first <= high - low) continue;
            low = one->first;
            high = next->first;
        }
        if (high - low <= 1 || (roughly && (high - low) * 8 <= last - *first)) return std::nullopt;
        // Most segments lived for a short time, so the search goes back from the end in growing steps.
        const std::int64_t step = 3 * (positions_.rbegin()->first - high) + 1;
        return std::max(low + (high - low) / 2, low == 0 ? high - step : 0);
    }
    // Ignores a second before 1970, or behind the segment's last one.
    void learn(Point point) {
        const auto later = positions_.upper_bound(point.second);
        if (later == positions_.begin() || later == positions_.end()) return;
        positions_[point.second] = std::clamp(point.position, std::prev(later)->second, later->second);
    }

    // Empty unless learn() has had this second.
    std::optional<std::int64_t> position_at(std::int64_t second) const {
        const auto found = positions_.find(second);
        if (found == positions_.end() || found == positions_.begin() || second == positions_.rbegin()->first)
            return std::nullopt;
        return found->second;
    }
    // The latest known point at or before the byte. REQUIRES: the segment has that byte.
    Point before(std::int64_t position) const {
        const auto later = std::ranges::find_if(positions_, [position](auto& one) { return one.second > position; });
        return {std::prev(later)->first, std::prev(later)->second};
    }
    // Drops the points that no byte from `position` on needs.
    void forget_before(std::int64_t position) {
        while (positions_.size() > 2 && std::next(positions_.begin())->second <= position)
            positions_.erase(positions_.begin());
    }

private:
    std::map<std::int64_t, std::int64_t> positions_;  // by second; they never fall
};

}  // namespace millrace::server
