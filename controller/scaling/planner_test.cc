// SPDX-License-Identifier: Apache-2.0
//
// Tests the planner with modelled loads. Every plan must pass the checks of a real scale.
#include "controller/scaling/planner.h"

#include <gtest/gtest.h>

#include <cmath>
#include <functional>
#include <set>

#include "common/runtime/random.h"

namespace millrace::controller::scaling {
namespace {

// The load of a key range, in multiples of the target.
using LoadModel = std::function<double(KeyRange)>;

LoadModel even_load(double total) {
    return [total](KeyRange keys) { return total * (keys.high - keys.low); };
}
LoadModel key_load(double total, std::vector<double> positions) {
    return [=](KeyRange keys) {
        double load = 0;
        for (const double position : positions) load += keys.contains(position) ? total : 0;
        return load / static_cast<double>(positions.size());
    };
}

struct ModelStream {
    explicit ModelStream(Bounds bounds = {}, Options options = {})
        : least{bounds.min_segments}, planner{options, bounds}, epoch{stream::first_epoch(least, 0, 0)} {
        planner.follow(epoch, now);
    }

    // Returns the number of scales.
    int run(int seconds, const LoadModel& load) {
        int scales = 0;
        for (int second = 0; second < seconds; ++second) {
            for (std::size_t i = 0; load && i < size(); ++i) planner.measure(i, 1, load(epoch.segments[i].range));
            const std::optional<Plan> plan = planner.decide(++now);
            if (!plan) continue;
            epoch = std::get<stream::ScalePlan>(stream::plan_scale(epoch, plan->request, least, 0, 0)).next;
            planner.follow(epoch, now);
            for (const stream::Segment& segment : epoch.segments) borders.insert(segment.range.high);
            ++scales;
        }
        return scales;
    }
    std::size_t size() const { return epoch.segments.size(); }
    double highest(const LoadModel& load) const {
        double most = 0;
        for (const stream::Segment& segment : epoch.segments) most = std::max(most, load(segment.range));
        return most;
    }

    std::size_t least;
    Planner planner;
    stream::Epoch epoch;
    std::set<double> borders;  // all borders that the stream ever had
    double now = 0;
};

TEST(PlannerTest, OneSplitAbsorbsEightTimesTheTargetAndOneMergeUndoesIt) {
    ModelStream stream;
    EXPECT_EQ(stream.run(60, even_load(0.5)), 0);
    EXPECT_EQ(stream.run(3, even_load(8)), 1);
    EXPECT_EQ(stream.size(), 10u);
    EXPECT_EQ(stream.run(600, even_load(8)), 0);
    EXPECT_EQ(stream.run(12, even_load(1)), 1);
    EXPECT_LE(stream.size(), 3u);
    EXPECT_EQ(stream.run(600, even_load(1)), 0);
    EXPECT_EQ(stream.run(12, even_load(0)), 1);
    EXPECT_EQ(stream.size(), 1u);
}

TEST(PlannerTest, AnOldStreamMergesAsSoonAsANewOne) {
    ModelStream stream;
    stream.epoch.epoch = StreamEpoch{1'000'000'000};
    EXPECT_EQ(stream.run(60, even_load(8)), 1);
    EXPECT_EQ(stream.run(12, even_load(0)), 1);
    EXPECT_EQ(stream.size(), 1u);
}

TEST(PlannerTest, ANoisyLoadComesToRest) {
    SeededRandom random{1};
    for (const double total : {0.5, 0.7, 0.9, 1.0, 1.1, 1.3, 2.0, 5.0, 8.0}) {
        const LoadModel noisy = [&](KeyRange keys) { return even_load(total)(keys) * (0.8 + 0.4 * random.unit()); };
        ModelStream stream;
        stream.run(600, noisy);
        EXPECT_LE(stream.run(3600, noisy), 1) << total;
        EXPECT_LE(stream.highest(even_load(total)), 1) << total;
    }
}

TEST(PlannerTest, ASpikeSplitsNothingButRegularBatchesDo) {
    ModelStream stream;
    EXPECT_EQ(stream.run(60, even_load(0.5)), 0);
    EXPECT_EQ(stream.run(2, even_load(100)), 0);
    EXPECT_EQ(stream.run(60, even_load(0.5)), 0);
    const LoadModel batches = [&](KeyRange keys) { return std::fmod(stream.now, 5) == 0 ? even_load(20)(keys) : 0; };
    EXPECT_LE(stream.run(600, batches), 2);
    EXPECT_LE(stream.highest(even_load(4)), 1);
}

TEST(PlannerTest, TheRestBetweenBatchesMergesNothing) {
    ModelStream stream;
    const LoadModel batches = [&](KeyRange keys) { return std::fmod(stream.now, 13) == 0 ? even_load(150)(keys) : 0; };
    EXPECT_EQ(stream.run(600, batches), 1);
    EXPECT_EQ(stream.run(31, even_load(0)), 1);
}

TEST(PlannerTest, OneSplitSufficesUpToFortyTimesTheTarget) {
    for (double load = 1.1; load < 40; load *= 1.1) EXPECT_EQ(ModelStream{}.run(30, even_load(load)), 1) << load;
}

TEST(PlannerTest, APulsingLoadStopsCausingScales) {
    ModelStream stream;
    const LoadModel pulse = [&](KeyRange keys) { return std::fmod(stream.now, 60) < 10 ? even_load(4)(keys) : 0; };
    EXPECT_LE(stream.run(600, pulse), 16);
    EXPECT_EQ(stream.run(3000, pulse), 0);
    EXPECT_EQ(stream.run(120, even_load(0)), 1);
}

TEST(PlannerTest, MergesStopAtTheMinimumWithEvenSegments) {
    ModelStream stream{{.min_segments = 4}};
    stream.run(10, even_load(16));
    EXPECT_EQ(stream.run(60, even_load(0)), 1);
    EXPECT_EQ(stream.size(), 4u);
    EXPECT_LT(stream.highest(even_load(1)), 0.46);
}

TEST(PlannerTest, AnOutageOfTheStoresIsNoRest) {
    ModelStream stream;
    stream.run(20, even_load(4));
    EXPECT_EQ(stream.run(600, nullptr), 0);
}

TEST(PlannerTest, TheSecondPeakSplitsByWhatTheFirstOneTaught) {
    const LoadModel skewed = [](KeyRange keys) { return 8 * (std::pow(keys.high, 3) - std::pow(keys.low, 3)); };
    ModelStream stream;
    EXPECT_GE(stream.run(10, skewed), 2);
    stream.run(60, even_load(0));
    ASSERT_EQ(stream.size(), 1u);
    EXPECT_EQ(stream.run(60, skewed), 1);
    EXPECT_LE(stream.highest(skewed), 1);
}

TEST(PlannerTest, AHotKeyIsLeftAloneUntilOtherKeysJoinIt) {
    for (const double load : {1.5, 8.0, 1000.0}) {
        ModelStream stream;
        EXPECT_LE(stream.run(120, key_load(load, {0.4321})), 6) << load;
        EXPECT_EQ(stream.run(3600, key_load(load, {0.4321})), 0) << load;
        EXPECT_LE(stream.size(), 3u);
        EXPECT_EQ(stream.planner.hot_keys(), 1u);
        stream.run(60, even_load(30));
        EXPECT_LE(stream.highest(even_load(30)), 1) << load;
    }
}

TEST(PlannerTest, TwoHotKeysGetASegmentEach) {
    ModelStream stream;
    stream.run(120, key_load(6, {0.41, 0.47}));
    EXPECT_EQ(stream.highest(key_load(6, {0.41, 0.47})), 3);
    EXPECT_EQ(stream.planner.hot_keys(), 2u);
}

TEST(PlannerTest, RepeatedPeaksReuseTheirBorders) {
    SeededRandom random{1};
    ModelStream stream{{.min_segments = 3}};
    for (int peak = 0; peak < 20; ++peak) {
        ASSERT_GE(stream.run(15, even_load(5 + 30 * random.unit())), 1);
        stream.run(330, even_load(0));
    }
    EXPECT_LE(stream.borders.size(), 48u);
}

TEST(PlannerTest, AnAbsurdTargetStopsAtTheLimit) {
    ModelStream stream;
    stream.run(30, even_load(1e9));
    EXPECT_EQ(stream.size(), Options{}.segments_max);
    stream.run(30, even_load(0));
    EXPECT_EQ(stream.size(), 1u);
}

TEST(PlannerTest, TheSlowModeWaitsMinutesAndKeepsToTheFactor) {
    ModelStream stream{{.factor = 3}, {.mode = Mode::kSlow}};
    EXPECT_EQ(stream.run(599, even_load(8)), 0);
    EXPECT_EQ(stream.run(1, even_load(8)), 1);
    EXPECT_EQ(stream.size(), 3u);
    EXPECT_EQ(stream.run(1199, even_load(0)), 0);
    EXPECT_EQ(stream.run(10, even_load(0)), 1);
    EXPECT_EQ(ModelStream({}, {.mode = Mode::kOff}).run(2000, even_load(8)), 0);
}

TEST(PlannerTest, AnyLoadGivesValidPlansAndEndsAtTheMinimum) {
    for (std::uint64_t seed = 0; seed < 20; ++seed) {
        SeededRandom random{seed};
        ModelStream stream{{.min_segments = random.between(1, 5), .max_segments = 40}};
        for (int phase = 0; phase < 20; ++phase) {
            std::vector<double> keys(random.between(1, 20));
            for (double& key : keys) key = std::pow(random.unit(), 3);
            const auto rounds = static_cast<int>(random.between(1, 30));
            stream.run(rounds, key_load(std::pow(4 * random.unit(), 3), keys));
            ASSERT_LE(stream.size(), 40u) << seed;
        }
        EXPECT_LE(stream.borders.size(), 64u) << "a Rust writer would panic; seed " << seed;
        stream.run(1600, even_load(0));
        EXPECT_EQ(stream.size(), stream.least) << seed;
    }
}

}  // namespace
}  // namespace millrace::controller::scaling
