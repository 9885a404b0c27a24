// SPDX-License-Identifier: Apache-2.0
#include "controller/scaling/load_history.h"

#include <algorithm>
#include <utility>

namespace millrace::controller::scaling {

namespace {

using cluster::Heatmap;

constexpr std::int64_t kColumnMs = 1000;
// A longer gap between columns counts as idle time.
constexpr std::int64_t kGapMs = 3000;

Bands bundled(const Bands& segments) {
    Bands bands;
    bands.reserve(std::min(segments.size(), Heatmap::kBandsMax));
    for (std::size_t i = 0; i < segments.size(); ++i) {
        if (i * Heatmap::kBandsMax >= bands.size() * segments.size()) {
            bands.push_back(segments[i]);
            continue;
        }
        Heatmap::Band& band = bands.back();
        band.keys.high = segments[i].keys.high;
        band.segments += segments[i].segments;
        band.events_per_second += segments[i].events_per_second;
        band.bytes_per_second += segments[i].bytes_per_second;
    }
    return bands;
}

Bands without_load(Bands bands) {
    for (Heatmap::Band& band : bands) band.events_per_second = band.bytes_per_second = 0;
    return bands;
}

}  // namespace

void spread_rates(const Bands& from, float weight, Bands& onto) {
    auto target = onto.begin();
    for (auto source = from.begin(); source != from.end() && target != onto.end();) {
        const double high = std::min(source->keys.high, target->keys.high);
        const double common = std::max(0.0, high - std::max(source->keys.low, target->keys.low));
        const float share = weight * static_cast<float>(common / (source->keys.high - source->keys.low));
        target->events_per_second += share * source->events_per_second;
        target->bytes_per_second += share * source->bytes_per_second;
        if (source->keys.high == high) ++source;
        if (target->keys.high == high) ++target;
    }
}

void LoadHistory::add(std::int64_t now_ms, const Bands& segments, std::size_t columns_max, std::uint32_t pace) {
    pace_ = pace;
    std::erase_if(columns_, [now_ms](const Heatmap::Column& column) { return column.end_ms <= now_ms - kKeepMs; });
    Bands bands = bundled(segments);
    if (columns_.empty() && bands == without_load(bands)) return;
    if (!columns_.empty() && now_ms - columns_.back().end_ms > pace_ * kGapMs) {
        append({columns_.back().end_ms, now_ms - pace_ * kColumnMs, without_load(columns_.back().bands)});
    }
    append({columns_.empty() ? now_ms - pace_ * kColumnMs : columns_.back().end_ms, now_ms, std::move(bands)});
    while (columns_.size() > columns_max) merge_two(now_ms);
}

void LoadHistory::append(Heatmap::Column column) {
    if (column.end_ms <= column.begin_ms) return;
    if (!columns_.empty() && columns_.back().bands == column.bands) {
        columns_.back().end_ms = column.end_ms;
    } else {
        columns_.push_back(std::move(column));
    }
}

// Merges the two adjacent columns that span the least time relative to their age, so old history gets coarser first.
void LoadHistory::merge_two(std::int64_t now_ms) {
    const auto cost = [&](std::size_t i) {
        const std::int64_t end = columns_[i + 1].end_ms;
        return static_cast<double>(end - columns_[i].begin_ms) / static_cast<double>(now_ms - end + 120 * kColumnMs);
    };
    std::size_t best = 0;
    for (std::size_t i = 1; i + 1 < columns_.size(); ++i) {
        if (cost(i) < cost(best)) best = i;
    }
    Heatmap::Column& older = columns_[best];
    const Heatmap::Column& newer = columns_[best + 1];
    const float share =
        static_cast<float>(older.end_ms - older.begin_ms) / static_cast<float>(newer.end_ms - older.begin_ms);
    Bands bands = without_load(share > 0.5f ? older.bands : newer.bands);
    spread_rates(older.bands, share, bands);
    spread_rates(newer.bands, 1 - share, bands);
    older = {older.begin_ms, newer.end_ms, std::move(bands)};
    columns_.erase(columns_.begin() + static_cast<std::ptrdiff_t>(best) + 1);
}

Heatmap LoadHistory::heatmap(std::int64_t now_ms, std::int64_t wall_ms) const {
    LoadHistory shown = *this;
    if (!columns_.empty() && now_ms - columns_.back().end_ms > pace_ * kGapMs) {
        shown.add(now_ms, without_load(columns_.back().bands), Heatmap::kColumnsMax);
    }
    for (Heatmap::Column& column : shown.columns_) {
        column.begin_ms = std::max(column.begin_ms, now_ms - kKeepMs - kGapMs) + wall_ms - now_ms;
        column.end_ms += wall_ms - now_ms;
    }
    return {std::move(shown.columns_)};
}

}  // namespace millrace::controller::scaling
