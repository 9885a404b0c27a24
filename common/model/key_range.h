// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <compare>

namespace millrace {

// A half-open range [low, high) of the key space [0.0, 1.0]. A range that ends at 1.0 also includes everything from 1.0
// up. Neighbours share bit-identical bounds, and an epoch's ranges cover [0, 1] without gaps or overlaps.
struct KeyRange {
    double low = 0.0;
    double high = 1.0;

    bool overlaps(const KeyRange& other) const { return low < other.high && other.low < high; }
    bool contains(double position) const { return position >= low && (position < high || high == 1.0); }
    auto operator<=>(const KeyRange&) const = default;
};

}  // namespace millrace
