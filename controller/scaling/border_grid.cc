// SPDX-License-Identifier: Apache-2.0
#include "controller/scaling/border_grid.h"

#include <algorithm>
#include <cmath>

#include "controller/stream/epoch.h"

namespace millrace::controller::scaling {

BorderGrid::BorderGrid(std::size_t first_segments) {
    // A grid of about 48 cells leaves spare borders for cells that must split further.
    const std::size_t cells_each = std::min((48 + first_segments - 1) / first_segments, kRangesMax / first_segments);
    for (const KeyRange& range : stream::even_ranges(first_segments)) {
        for (std::size_t i = 0; i < cells_each; ++i) {
            borders_.push_back(range.low +
                               (range.high - range.low) * static_cast<double>(i) / static_cast<double>(cells_each));
        }
    }
}

std::optional<std::vector<KeyRange>> BorderGrid::snap(const std::vector<KeyRange>& parts) const {
    // A border from a manual scale may differ from the grid's by a rounding error.
    constexpr double kSame = 1e-9;
    const KeyRange all{parts.front().low, parts.back().high};
    const auto begin = std::ranges::upper_bound(borders_, all.low + kSame);
    const auto end = std::ranges::lower_bound(borders_, all.high - kSame);
    if (begin >= end) return std::nullopt;
    std::vector<KeyRange> snapped{all};
    for (std::size_t i = 1; i < parts.size(); ++i) {
        const double border =
            *std::ranges::min_element(begin, end, {}, [&](double at) { return std::abs(at - parts[i].low); });
        if (border <= snapped.back().low) continue;
        snapped.back().high = border;
        snapped.push_back({border, all.high});
    }
    return snapped;
}

}  // namespace millrace::controller::scaling
