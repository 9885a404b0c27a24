// SPDX-License-Identifier: Apache-2.0
#include "cli/render/heatmap_view.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <random>

namespace millrace::cli {
namespace {

constexpr std::int64_t kHeatmapBeginMs = 1'797'588'000'000;

// One overloaded segment for a minute, then a quiet and a busy half for a minute.
HeatmapView view_of_a_split() {
    return {.title = "s/t",
            .columns = {{kHeatmapBeginMs, kHeatmapBeginMs + 60'000, {{{0, 1}, 1, 8000, 1024}}},
                        {kHeatmapBeginMs + 60'000,
                         kHeatmapBeginMs + 120'000,
                         {{{0, 0.5}, 1, 10, 0}, {{0.5, 1}, 1, 900, 0}}}},
            .policy = {ScalingPolicy::By::kEvents, 1000, 2}};
}

TEST(HeatmapPicture, TextShowsRatesAndTheBorderOfASplit) {
    const std::string text = draw_heatmap_text(view_of_a_split(), {.columns = 41, .lines = 24, .unicode = false});
    EXPECT_THAT(text, ::testing::HasSubstr("         |###############...............\n"
                                           "     0.5 +###############---------------\n"
                                           "         |###############***************\n"));
    EXPECT_THAT(text, ::testing::HasSubstr("1 to 2 segments, peak 8k events/s, target 1k events/s per segment"));
    EXPECT_THAT(text, ::testing::HasSubstr("segments  1              2\n"));
    EXPECT_LT(std::ranges::count(text, '\n'), 23);
}

TEST(HeatmapPicture, HeatFollowsThePolicyAndTheMode) {
    HeatmapView view = view_of_a_split();
    const HeatmapView::Band band{{0, 0.5}, 4, 1000, 8192};
    EXPECT_EQ(view.heat(band), 250);
    view.policy.by = ScalingPolicy::By::kKibibytes;
    EXPECT_EQ(view.heat(band), 2);
    view.per_keys = true;
    EXPECT_DOUBLE_EQ(view.heat(band), 0.16);
}

TEST(HeatmapPicture, ClippingCutsAColumn) {
    auto columns = view_of_a_split().columns;
    clip_columns(columns, kHeatmapBeginMs + 70'000);
    ASSERT_EQ(columns.size(), 1U);
    EXPECT_EQ(columns[0].begin_ms, kHeatmapBeginMs + 70'000);
    clip_columns(columns, kHeatmapBeginMs + 120'000);
    EXPECT_TRUE(columns.empty());
}

TEST(HeatmapPicture, TenThousandRestlessSegmentsStaySmall) {
    std::mt19937 random{5};
    // A clock jump can stretch the axis to years.
    for (const std::int64_t column_ms : {1LL, 360'000LL, 10'000'000'000LL}) {
        HeatmapView view{.title = "s/t", .columns = std::vector<HeatmapView::Column>(cluster::Heatmap::kColumnsMax)};
        std::int64_t ms = kHeatmapBeginMs;
        for (HeatmapView::Column& column : view.columns) {
            column.begin_ms = ms;
            column.end_ms = ms += column_ms;
            double low = 0;
            for (int i = 1; i <= 64; ++i) {
                const double high = i == 64 ? 1 : (i + static_cast<double>(random() % 100) / 200) / 64;
                column.bands.push_back({{low, high}, 157, static_cast<float>(random() % 100'000), 0});
                low = high;
            }
        }
        EXPECT_LT(draw_heatmap_svg(view).size(), 1'000'000U);
        EXPECT_LT(draw_heatmap_text(view, {.unicode = false}).size(), 80U * 40);
    }
}

}  // namespace
}  // namespace millrace::cli
