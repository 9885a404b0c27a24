// SPDX-License-Identifier: Apache-2.0
#include "cli/render/heatmap_view.h"

#include <algorithm>
#include <charconv>
#include <cmath>

#include "common/base/text.h"
#include "server/os/wall_time.h"

namespace millrace::cli {
namespace {

Instant instant_of(std::int64_t ms) { return Instant{std::chrono::milliseconds{ms}}; }

double band_rate(const HeatmapView::Band& band, const ScalingPolicy& policy) {
    const double rate =
        policy.by == ScalingPolicy::By::kKibibytes ? band.bytes_per_second / 1024 : band.events_per_second;
    return std::isfinite(rate) && rate > 0 ? rate : 0;
}

}  // namespace

std::string HeatmapView::unit() const { return policy.by == ScalingPolicy::By::kKibibytes ? "KiB/s" : "events/s"; }

double HeatmapView::total_rate(const Column& column) const {
    double total = 0;
    for (const Band& band : column.bands) total += band_rate(band, policy);
    return total;
}

double HeatmapView::heat(const Band& band) const {
    // A range below 1% counts as 1%; otherwise one hot key would turn the rest of the picture black.
    return band_rate(band, policy) / std::max(1.0, per_keys ? 100 * (band.keys.high - band.keys.low) : band.segments);
}

std::string HeatmapView::heat_unit() const { return unit() + (per_keys ? " per 1% of keys" : " per segment"); }

double HeatmapView::heat_limit() const {
    double hottest = 0;
    for (const Column& column : columns) {
        for (const Band& band : column.bands) hottest = std::max(hottest, heat(band));
    }
    // Cap the colour scale, so that the brief overload before a split does not dominate it.
    if (!per_keys && policy.target_rate > 0) hottest = std::min(hottest, 1.5 * policy.target_rate);
    return axis_limit(hottest);
}

double HeatmapView::place_of(std::int64_t ms) const {
    return static_cast<double>(ms - begin_ms()) / static_cast<double>(end_ms() - begin_ms());
}

std::vector<HeatmapView::Tick> HeatmapView::ticks(std::size_t intervals) const {
    constexpr std::array kSteps{1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 10'800, 21'600, 43'200};
    constexpr std::int64_t kDay = 86'400;
    const std::int64_t least = ((end_ms() - begin_ms()) / static_cast<std::int64_t>(intervals) + 999) / 1000;
    const auto* const found = std::ranges::lower_bound(kSteps, least);
    const std::int64_t step = found != kSteps.end() ? *found : (least / kDay + 1) * kDay;
    const char* pattern = step < 60 ? "%H:%M:%S" : "%H:%M";
    if (step >= kDay) pattern = "%m-%d";
    const std::int64_t offset = local_offset(instant_of(begin_ms())).count();
    std::vector<Tick> result;
    for (std::int64_t ms = ((begin_ms() / 1000 + offset) / step * step - offset) * 1000; ms <= end_ms();
         ms += step * 1000) {
        if (ms >= begin_ms()) result.push_back({ms, format_local(instant_of(ms), pattern)});
    }
    return result;
}

std::string HeatmapView::period() const {
    const Instant begin = instant_of(begin_ms());
    const Instant end = instant_of(end_ms());
    const bool one_day = format_local(begin, "%F") == format_local(end, "%F");
    return format_local(begin, "%F %T") + " to " + format_local(end, one_day ? "%T" : "%F %T") + " (" +
           local_zone(end) + ")";
}

std::string HeatmapView::summary() const {
    std::uint64_t fewest = UINT64_MAX;
    std::uint64_t most = 0;
    double peak = 0;
    for (const Column& column : columns) {
        fewest = std::min(fewest, segments_in(column));
        most = std::max(most, segments_in(column));
        peak = std::max(peak, total_rate(column));
    }
    std::string text = fewest == most ? "" : std::to_string(fewest) + " to ";
    text += counted(most, "segment") + ", peak " + short_number(peak) + " " + unit();
    if (policy.target_rate > 0) text += ", target " + short_number(policy.target_rate) + " " + unit() + " per segment";
    return text;
}

std::uint64_t segments_in(const HeatmapView::Column& column) {
    std::uint64_t segments = 0;
    for (const HeatmapView::Band& band : column.bands) segments += band.segments;
    return segments;
}

std::string short_number(double number) {
    constexpr std::array kSuffixes{"", "k", "M", "G"};
    std::size_t suffix = 0;
    for (; number >= 999.5 && suffix + 1 < kSuffixes.size(); ++suffix) number /= 1000;
    std::array<char, 32> text{};
    char* end = std::to_chars(text.data(), text.data() + text.size(), number, std::chars_format::general, 3).ptr;
    return std::string{text.data(), end} + kSuffixes.at(suffix);
}

double axis_limit(double number) {
    if (number <= 0) return 1;
    const double decade = std::pow(10, std::floor(std::log10(number)));
    for (const double factor : {1.0, 1.2, 1.6, 2.0, 2.4, 3.0, 4.0, 5.0, 6.0, 8.0}) {
        if (factor * decade >= number) return factor * decade;
    }
    return 10 * decade;
}

std::array<int, 3> heat_colour(double share) {
    constexpr std::array<std::array<int, 3>, 6> kStops{
        {{18, 16, 52}, {72, 28, 118}, {144, 44, 124}, {214, 76, 92}, {248, 146, 62}, {252, 228, 128}}};
    const double place = std::clamp(share, 0.0, 1.0) * (kStops.size() - 1);
    const std::size_t below = std::min(static_cast<std::size_t>(place), kStops.size() - 2);
    std::array<int, 3> colour{};
    for (std::size_t i = 0; i < colour.size(); ++i) {
        colour.at(i) = static_cast<int>(
            std::lerp(kStops.at(below).at(i), kStops.at(below + 1).at(i), place - static_cast<double>(below)));
    }
    return colour;
}

}  // namespace millrace::cli
