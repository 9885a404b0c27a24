// SPDX-License-Identifier: Apache-2.0
//
// Decides when the segments of one stream split and merge (docs/use/scaling.md has the rules). Loads are multiples of
// the stream's target rate. Pure: the caller supplies the measurements and the time.
#pragma once

#include <algorithm>
#include <cstddef>
#include <optional>
#include <vector>

#include "controller/scaling/key_profile.h"
#include "controller/scaling/options.h"
#include "controller/scaling/rate_record.h"
#include "controller/stream/scale_rules.h"

namespace millrace::controller::scaling {

struct Bounds {
    std::size_t min_segments = 1;
    std::size_t max_segments = stream::kMaxSegments;
    std::size_t factor = 2;  // the most parts of a split in Mode::kSlow
};

struct Plan {
    stream::ScaleRequest request;
    std::size_t splits = 0;
    std::size_t merges = 0;
};

class Planner {
public:
    // A split aims at this load for each part. Neighbours merge when they have less than kMergeBelow together. The gaps
    // between these two and the target are the hysteresis.
    static constexpr double kSplitTo = 0.8;
    static constexpr double kMergeBelow = 0.6;
    static constexpr std::size_t kPartsMax = 64;
    // The stream's last epochs are left for manual scales.
    static constexpr std::int32_t kLastEpoch = stream::kMaxEpoch - 1000;

    Planner(Options options, Bounds bounds) : options_{options}, bounds_{bounds} {}

    // The stream has these segments now, whoever has scaled it. `now` is in seconds on any monotonic clock.
    void follow(const stream::Epoch& epoch, double now);
    // `index` counts the epoch's segments in the order of keys.
    void measure(std::size_t index, double seconds, double load);
    // Call it once after each round of measurements. Empty: the stream stays as it is.
    std::optional<Plan> decide(double now);

    // Segments that stay above the target because splits do not spread their load.
    std::size_t hot_keys() const;

private:
    struct Tracked {
        stream::Segment segment;
        RateRecord rates{};
        double measured = 0;  // seconds since the last decision
        // For how many seconds it could have merged with its lower neighbour.
        double mergeable_for = 0;
        std::optional<double> merged_at{};
        // Set until the planner has compared the parts of the split that made it.
        std::optional<stream::Segment> parent{};
        // Splits in a row that left nearly all load in one part, and how much they narrowed its range.
        int futile_splits = 0;
        double narrowed = 1;
        std::optional<double> hot_key_load{};
        bool batched = false;  // its load has idle seconds, so a short rest is no reason to merge
    };

    double window() const { return std::chrono::duration<double>{options_.window}.count(); }
    std::size_t segments_max() const { return std::min(bounds_.max_segments, options_.segments_max); }
    void judge_splits();
    // Compares the parts [begin, end) of one split. False: it is too early for that.
    bool judge_split(std::size_t begin, std::size_t end);
    void learn();
    // The load that calls for a split, if there is one.
    std::optional<double> overload(const Tracked& one) const;
    // The load that counts for a merge. Empty: too little is known.
    std::optional<double> merge_load(const Tracked& one) const;
    // The load that counts for a split. Empty: no split is needed, or it would not help. Also updates what the planner
    // knows about the kind of load.
    std::optional<double> load_to_split(Tracked& one) const;
    // Fewer than two ranges: the segment cannot split.
    std::vector<KeyRange> parts_of(const Tracked& one, double load, std::size_t most) const;
    double merge_patience(double now);
    void plan_splits(Plan& plan);
    void plan_merges(Plan& plan, double now);

    Options options_;
    Bounds bounds_;
    std::int32_t epoch_ = 0;
    std::vector<Tracked> segments_;  // in the order of keys
    KeyProfile profile_;
    // Merges that a split undid soon after, and when this number last changed.
    int regrets_ = 0;
    double regrets_at_ = 0;
};

}  // namespace millrace::controller::scaling
