// SPDX-License-Identifier: Apache-2.0
//
// The recent load of one stream, for its heatmap. The history has a bounded size: old columns merge into wider ones.
// Times are milliseconds on a monotonic clock, so a jump of the wall clock cannot distort the history. Pure.
#pragma once

#include <cstdint>
#include <vector>

#include "common/load/heatmap.h"

namespace millrace::controller::scaling {

using Bands = std::vector<cluster::Heatmap::Band>;

// Adds `weight` times the rates of `from` to the bands of `onto` that have the same keys. `onto` covers all keys.
void spread_rates(const Bands& from, float weight, Bands& onto);

class LoadHistory {
public:
    static constexpr std::int64_t kKeepMs = 24 * 3600 * 1000;

    // Adds a column up to `now_ms`. `segments` has a band for each segment. A column usually lasts `pace` seconds.
    // REQUIRES: columns_max >= 1.
    void add(std::int64_t now_ms, const Bands& segments, std::size_t columns_max, std::uint32_t pace = 1);
    // Builds the heatmap, in which the monotonic time `now_ms` appears as the wall time `wall_ms`.
    cluster::Heatmap heatmap(std::int64_t now_ms, std::int64_t wall_ms) const;

private:
    void append(cluster::Heatmap::Column column);
    void merge_two(std::int64_t now_ms);

    std::vector<cluster::Heatmap::Column> columns_;
    std::int64_t pace_ = 1;
};

}  // namespace millrace::controller::scaling
