// SPDX-License-Identifier: Apache-2.0
//
// The preferred borders between key ranges, for splits. Pravega's Rust writer, and the Python one on top of it,
// remembers every border that it has ever seen, and panics at the 64th. A stream therefore reuses a small set of
// borders for as long as its load allows. Pure.
#pragma once

#include <cstddef>
#include <optional>
#include <vector>

#include "common/model/key_range.h"

namespace millrace::controller::scaling {

class BorderGrid {
public:
    // The most key ranges that those writers can tell apart.
    static constexpr std::size_t kRangesMax = 64;

    // The grid includes the borders of a new stream with this many segments.
    explicit BorderGrid(std::size_t first_segments);

    // Moves each inner border to the nearest grid point, which can eliminate parts. Returns nothing if no grid point
    // lies inside their keys. REQUIRES: at least one part; the parts are adjacent and in order.
    std::optional<std::vector<KeyRange>> snap(const std::vector<KeyRange>& parts) const;

private:
    std::vector<double> borders_;  // ascending
};

}  // namespace millrace::controller::scaling
