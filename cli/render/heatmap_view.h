// SPDX-License-Identifier: Apache-2.0
//
// Draws a stream's heatmap as text or SVG: keys run downwards, time runs to the right, and colour shows the rate.
// Any thread.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <vector>

#include "common/load/heatmap.h"
#include "millrace/stream_config.h"
#include "server/os/files.h"

namespace millrace::cli {

// Holds the data for the terminal and SVG heatmaps. REQUIRES: at least one column, and the columns span some time.
struct HeatmapView {
    using Band = cluster::Heatmap::Band;
    using Column = cluster::Heatmap::Column;

    std::string title;
    std::vector<Column> columns;
    ScalingPolicy policy{};
    bool per_keys = false;  // divide a rate by the width of its key range, not by its number of segments

    // Rates have the policy's unit, or events/s without a policy.
    std::string unit() const;
    double total_rate(const Column& column) const;
    // The value that colours a band, its name, and the round value that gets the hottest colour.
    double heat(const Band& band) const;
    std::string heat_unit() const;
    double heat_limit() const;

    std::int64_t begin_ms() const { return columns.front().begin_ms; }
    std::int64_t end_ms() const { return columns.back().end_ms; }
    // A time's place on the axis, from 0 to 1.
    double place_of(std::int64_t ms) const;
    struct Tick {
        std::int64_t ms = 0;
        std::string label;
    };
    // Round local times that divide the axis into at most `intervals` parts.
    std::vector<Tick> ticks(std::size_t intervals) const;

    // "2026-12-18 10:00:00 to 10:04:00 (UTC)"
    std::string period() const;
    // "1 to 8 segments, peak 7.9k events/s, target 1k events/s per segment"
    std::string summary() const;
};

std::uint64_t segments_in(const HeatmapView::Column& column);
// "0.25", "950", "1.25k", "40M"
std::string short_number(double number);
// The next number at or above `number` that suits the end of an axis; 1 for 0.
double axis_limit(double number);
// Red, green and blue for a share of heat_limit(). Brightness rises steadily, so the scale also works in grey.
std::array<int, 3> heat_colour(double share);

struct HeatmapFrame {
    std::size_t columns = 80;  // the picture uses 40 to 240
    std::size_t lines = 50;
    bool unicode = true;
    bool colour = false;
};
std::string draw_heatmap_text(const HeatmapView& view, const HeatmapFrame& frame);
std::string draw_heatmap_svg(const HeatmapView& view);

}  // namespace millrace::cli
