// SPDX-License-Identifier: Apache-2.0
//
// Decides when the segments of one stream split and merge (docs/use/scaling.md has the rules). Loads are multiples of
// the stream's target rate. Pure: the caller supplies the measurements and the time.
#pragma once

#include <algorithm>
#include <cstddef>
#include <optional>
#include <utility>
#include <vector>

#include "controller/scaling/key_profile.h"
#include "controller/scaling/options.h"
#include "controller/scaling/rate_record.h"
#include "controller/stream/scale_rules.h"

namespace millrace::controller::scaling {

struct Bounds {
    std::size_t min_segments = 1;
    std::size_t max_segments = stream::kMaxSegments;
    std::size_t factor = 2;         // the maximum number of parts per split in Mode::kSlow
    std::vector<double> borders{};  // between a topic's partitions, and then 1; empty for another stream
};

struct Plan {
    stream::ScaleRequest request;
    std::size_t splits = 0;
    std::size_t merges = 0;
};

class Planner {
public:
    // A split aims at kSplitTo as the load of each part. Neighbours merge when their combined load is below
    // kMergeBelow. The gaps between these two values and the target provide hysteresis.
    static constexpr double kSplitTo = 0.8;
    static constexpr double kMergeBelow = 0.6;
    static constexpr std::size_t kPartsMax = 64;

    Planner(Options options, Bounds bounds) : options_{options}, bounds_{std::move(bounds)} {}

    // Adopts the stream's current segments, regardless of who scaled it. `now` is in seconds on any monotonic clock.
    void follow(const stream::Epoch& epoch, double now);
    // Records a segment's load. `index` is the segment's position in the epoch, in key order.
    void measure(std::size_t index, double seconds, double load);
    // Call this once after each round of measurements. Returns nothing if the stream should not scale.
    std::optional<Plan> decide(double now, bool may_merge = true);

    // Segments that stay above the target because splits do not spread their load.
    std::size_t hot_keys() const;

private:
    struct Tracked {
        stream::Segment segment;
        RateRecord rates{};
        double measured = 0;  // seconds since the last decision
        // How many seconds the segment has been eligible to merge with its lower neighbour.
        double mergeable_for = 0;
        std::optional<double> merged_at{};
        // The segment that was split to create this one. Set until the planner has compared the parts of that split.
        std::optional<stream::Segment> parent{};
        // The number of consecutive splits that left nearly all load in one part, and how much they narrowed the range.
        int futile_splits = 0;
        double narrowed = 1;
        std::optional<double> hot_key_load{};
        bool batched = false;  // the load comes in bursts, so a short pause is no reason to merge
    };

    double window() const { return std::chrono::duration<double>{options_.window}.count(); }
    std::size_t segments_max() const { return std::min(bounds_.max_segments, options_.segments_max); }
    // The same number for all segments of a partition.
    std::size_t partition_of(const Tracked& one) const;
    void judge_splits();
    // Compares the parts [begin, end) of one split. Returns false if it is too early to compare them.
    bool judge_split(std::size_t begin, std::size_t end);
    void learn();
    // The load that calls for a split, if there is one.
    std::optional<double> overload(const Tracked& one) const;
    // The load on which a merge decision is based. Empty if there are too few measurements.
    std::optional<double> merge_load(const Tracked& one) const;
    // The load on which a split is based. Empty if a split is unnecessary or would not help. Also updates what the
    // planner knows about the kind of load.
    std::optional<double> load_to_split(Tracked& one) const;
    // Returns the ranges to split the segment into, or fewer than two if it cannot split.
    std::vector<KeyRange> parts_of(const Tracked& one, double load, std::size_t most) const;
    double merge_delay(double now);
    void plan_splits(Plan& plan);
    void plan_merges(Plan& plan, double now);

    Options options_;
    Bounds bounds_;
    std::vector<Tracked> segments_;  // sorted by key range
    KeyProfile profile_;
    // The number of merges that a split soon undid, and when that number last changed.
    int regrets_ = 0;
    double regrets_at_ = 0;
};

}  // namespace millrace::controller::scaling
