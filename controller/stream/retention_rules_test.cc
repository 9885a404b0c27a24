// SPDX-License-Identifier: Apache-2.0
#include "controller/stream/retention_rules.h"

#include <gtest/gtest.h>

namespace millrace::controller::stream {
namespace {

using By = RetentionPolicy::By;
using Cuts = std::vector<CutMark>;

// One cut every ten time units, with a hundred bytes written in between.
const Cuts kCuts = {{10, 100}, {20, 200}, {30, 300}, {40, 400}};
const CutMark kEnd{45, 450};

std::optional<std::size_t> leaving(By by, std::int64_t amount, const Cuts& cuts = kCuts) {
    return newest_that_leaves({by, amount, 0}, cuts, kEnd, amount);
}

TEST(Retention, TakesTheNewestCutThatLeavesTheLeast) {
    EXPECT_EQ(leaving(By::kTime, 5), 3u);
    EXPECT_EQ(leaving(By::kTime, 6), 2u);
    EXPECT_EQ(leaving(By::kTime, 35), 0u);
    EXPECT_EQ(leaving(By::kTime, 36), std::nullopt) << "nothing is old enough";
    EXPECT_EQ(leaving(By::kSize, 50), 3u);
    EXPECT_EQ(leaving(By::kSize, 51), 2u);
    EXPECT_EQ(leaving(By::kSize, 350), 0u);
    EXPECT_EQ(leaving(By::kSize, 351), std::nullopt);
    EXPECT_EQ(leaving(By::kSize, 1, {}), std::nullopt);
}

TEST(Retention, AMaximumAgeDeletesNoEventThatIsMuchYounger) {
    // The cuts are 3500, 2500, 1500 and 500 ms old.
    const auto chosen = [](std::int64_t most) {
        return cut_for_maximum({By::kTime, 0, most}, {{1000, 0}, {2000, 0}, {3000, 0}, {4000, 0}}, {4500, 0});
    };
    EXPECT_EQ(chosen(3500), std::nullopt) << "no event is known to be older";
    EXPECT_EQ(chosen(3499), 0u);
    EXPECT_EQ(chosen(2550), 1u);
    EXPECT_EQ(chosen(1500), 2u);
    EXPECT_EQ(chosen(499), 3u) << "the last events of an idle stream go too";
}

TEST(Retention, AStreamIsDueWhenACutPassesABound) {
    EXPECT_EQ(next_bound_ms({By::kTime, 20, 0}, kCuts, 45), 50);
    EXPECT_EQ(next_bound_ms({By::kTime, 5, 36}, kCuts, 45), 47);
    EXPECT_EQ(next_bound_ms({By::kTime, 5, 0}, kCuts, 45), std::nullopt);
    EXPECT_EQ(next_bound_ms({By::kTime, INT64_MAX, 0}, kCuts, 45), std::nullopt);
}

TEST(Retention, ACutFromTheFutureWasTakenNow) {
    // The clock was set back from somewhere beyond 1000.
    const Cuts cuts = {{10, 100}, {1000, 200}, {1010, 300}, {40, 400}};
    EXPECT_EQ(left_by({By::kTime, 1, 0}, cuts[1], kEnd), 0);
    EXPECT_EQ(leaving(By::kTime, 5, cuts), 3u);
    EXPECT_EQ(leaving(By::kTime, 6, cuts), 0u);
}

TEST(Retention, TheFrontPassesAScaleOnlyAfterAllOfItsSegments) {
    const auto span = [](std::int32_t number, std::int32_t epoch, KeyRange keys, bool ends) {
        return Span{{SegmentId::of(number, StreamEpoch{epoch}), keys}, 0, 10, ends};
    };
    // Epoch 1 moves the border between two segments. Epoch 2 moves it back, and epoch 3 replaces a third segment.
    std::vector<Span> spans{span(0, 0, {0, 0.4}, true),    span(1, 0, {0.4, 0.8}, true), span(2, 0, {0.8, 1}, true),
                            span(3, 1, {0, 0.2}, true),    span(4, 1, {0.2, 0.8}, true), span(5, 2, {0, 0.4}, false),
                            span(6, 2, {0.4, 0.8}, false), span(7, 3, {0.8, 1}, false)};
    using Indexes = std::vector<std::size_t>;
    for (const std::size_t i : {0, 2, 3, 4}) spans[i].from = 10;
    EXPECT_EQ(front_of(spans), (Indexes{0, 1, 7}));
    spans[1].from = 10;
    EXPECT_EQ(front_of(spans), (Indexes{5, 6, 7}));

    std::vector<std::int64_t> offsets{0, 0, 0, 0, 0, 0, 1, 0};
    finish_predecessors(spans, offsets);
    EXPECT_EQ(offsets, (std::vector<std::int64_t>{10, 10, 0, 0, 10, 0, 1, 0}));
}

TEST(Retention, CutsLieAPartOfWhatStaysFromEachOther) {
    const RetentionPolicy size{By::kSize, 6400, 0};
    EXPECT_TRUE(worth_a_cut(size, std::nullopt, kEnd));
    EXPECT_FALSE(worth_a_cut(size, CutMark{0, 351}, kEnd));
    EXPECT_TRUE(worth_a_cut(size, CutMark{0, 350}, kEnd));
    EXPECT_FALSE(worth_a_cut({By::kTime, 0, 640}, CutMark{36, 0}, kEnd));
    EXPECT_TRUE(worth_a_cut({By::kTime, 0, 640}, CutMark{35, 0}, kEnd));
    EXPECT_TRUE(worth_a_cut({By::kTime, 0, 640}, CutMark{46, 0}, kEnd)) << "the clock was set back";
    EXPECT_TRUE(worth_a_cut({By::kTime, 1, 0}, CutMark{45, 0}, kEnd)) << "a period is all that separates them then";
}

TEST(Retention, TheCutBetweenTheClosestIsMissedLeast) {
    EXPECT_EQ(least_missed({By::kTime, 1, 0}, {{0, 0}, {10, 1}, {11, 90}, {30, 91}}), 1u);
    EXPECT_EQ(least_missed({By::kSize, 1, 0}, {{0, 0}, {10, 9}, {11, 90}, {30, 91}}), 2u);
    EXPECT_EQ(least_missed({By::kSize, 1, 0}, {{0, 0}, {1, 1}, {2, 2}}), 1u);
}

// For any stream age and cut limit, the oldest cut survives until a truncation uses it, and that truncation retains
// little more than required.
TEST(Retention, FewCutsAreEnoughToGoOn) {
    for (const std::size_t most_cuts : {3u, 8u, 64u}) {
        const RetentionPolicy policy{By::kSize, 1000, 0};
        Cuts cuts;
        std::int64_t left_most = 0;
        std::size_t truncations = 0;
        for (std::int64_t bytes = 0; bytes < 100'000; bytes += 7) {
            const CutMark end{bytes, bytes};
            if (worth_a_cut(policy, cuts.empty() ? std::nullopt : std::optional{cuts.back()}, end)) cuts.push_back(end);
            while (cuts.size() > most_cuts) {
                cuts.erase(cuts.begin() + static_cast<std::ptrdiff_t>(least_missed(policy, cuts)));
            }
            const auto at = newest_that_leaves(policy, cuts, end, policy.least);
            if (at && *at > 0) {
                cuts.erase(cuts.begin(), cuts.begin() + static_cast<std::ptrdiff_t>(*at));
                EXPECT_GE(left_by(policy, cuts.front(), end), policy.least);
                ++truncations;
            }
            left_most = std::max(left_most, left_by(policy, cuts.front(), end));
        }
        EXPECT_GE(truncations, 90u) << most_cuts;
        EXPECT_LE(left_most, most_cuts == 3 ? 2100 : most_cuts == 8 ? 1400 : 1050) << most_cuts;
    }
}

}  // namespace
}  // namespace millrace::controller::stream
