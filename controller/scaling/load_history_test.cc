// SPDX-License-Identifier: Apache-2.0
#include "controller/scaling/load_history.h"

#include <gtest/gtest.h>

#include "controller/stream/epoch.h"

namespace millrace::controller::scaling {
namespace {

Bands even_bands(std::size_t segments, float events_each) {
    Bands bands;
    for (const KeyRange& keys : stream::even_ranges(segments)) bands.push_back({keys, 1, events_each, 0});
    return bands;
}

double events_in(const cluster::Heatmap& heatmap) {
    double events = 0;
    for (const auto& column : heatmap.columns) {
        const double seconds = static_cast<double>(column.end_ms - column.begin_ms) / 1000;
        for (const auto& band : column.bands) events += band.events_per_second * seconds;
    }
    return events;
}

TEST(LoadHistoryTest, StaysSmallAndLosesNoEvents) {
    LoadHistory history;
    double events = 0;
    for (std::int64_t second = 1; second <= 500; ++second) {
        const std::size_t segments = second == 250 ? 10'000 : 1 + second % 70;
        history.add(1000 * second, even_bands(segments, 3), 20);
        events += 3 * static_cast<double>(segments);
    }
    const cluster::Heatmap heatmap = history.heatmap(500'000, 500'000);
    EXPECT_EQ(heatmap.columns.size(), 20u);
    for (const auto& column : heatmap.columns) EXPECT_LE(column.bands.size(), cluster::Heatmap::kBandsMax);
    EXPECT_NEAR(events_in(heatmap), events, events / 1000);
    EXPECT_TRUE(cluster::decode_heatmap(encode(heatmap)).ok());
}

TEST(LoadHistoryTest, APauseIsIdleAndADayEndsTheHistory) {
    LoadHistory history;
    history.add(1000, even_bands(2, 5), 20);
    history.add(60'000, even_bands(2, 5), 20);
    const cluster::Heatmap heatmap = history.heatmap(90'000, 7'000'000);
    EXPECT_EQ(events_in(heatmap), 20);
    EXPECT_EQ(heatmap.columns.back().end_ms, 7'000'000);
    EXPECT_TRUE(history.heatmap(2 * LoadHistory::kKeepMs, 0).columns.empty());
}

}  // namespace
}  // namespace millrace::controller::scaling
