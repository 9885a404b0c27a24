// SPDX-License-Identifier: Apache-2.0
#include "controller/scaling/planner.h"

#include <algorithm>
#include <cmath>
#include <functional>
#include <span>
#include <utility>

#include "common/model/topic.h"
#include "controller/scaling/border_grid.h"
#include "controller/scaling/merges.h"

namespace millrace::controller::scaling {

namespace {

// A load counts as sustained after this many consecutive periods.
constexpr int kPeriods = 3;
// Batching writers leave idle seconds, so the planner also looks at periods of this many windows.
constexpr int kWindowsOfLongPeriod = 3;

// A split makes more parts if the grid would leave one with more than this load.
constexpr double kPartLoadMax = 0.9;

// A split is futile when one part keeps this share of the load. The planner assumes a hot key after kFutileSplitsMax
// futile splits in a row, or after the range has narrowed by a factor of kNarrowedMax.
constexpr double kFutileShare = 0.9;
constexpr int kFutileSplitsMax = 3;
constexpr double kNarrowedMax = 32;
constexpr std::size_t kPartsAfterFutileSplit = 4;
constexpr double kNarrowestRange = 1e-6;

// The stream's record must hold all segments of a running scale.
constexpr std::size_t kChangedSegmentsMax = 1000;

constexpr double kRegretWithinSeconds = 300;
constexpr double kForgiveAfterSeconds = 3600;
constexpr int kFreeRegrets = 2;
constexpr int kRegretsMax = 10;

double width_of(const stream::Segment& segment) { return segment.range.high - segment.range.low; }

}  // namespace

void Planner::follow(const stream::Epoch& epoch, double now) {
    std::vector<Tracked> before = std::exchange(segments_, {});
    bool regret = false;
    bool lower_is_new = false;
    auto old = before.begin();
    for (const stream::Segment& segment : epoch.segments) {
        while (old != before.end() && old->segment.range.high <= segment.range.low) ++old;
        // A roll for a transaction's commit recreates a segment with its old number in a new epoch.
        if (old != before.end() && old->segment.id.number() == segment.id.number()) {
            old->segment = segment;
            if (std::exchange(lower_is_new, false)) old->mergeable_for = 0;
            segments_.push_back(std::move(*old++));
            continue;
        }
        lower_is_new = true;
        Tracked& one = segments_.emplace_back(segment);
        if (old == before.end()) continue;
        if (segment.range.high > old->segment.range.high) {
            one.merged_at = now;
        } else if (segment.range != old->segment.range) {
            one.parent = old->segment;
            one.futile_splits = old->futile_splits;
            one.narrowed = old->narrowed;
            one.batched = old->batched;
            regret = regret || (old->merged_at && now - *old->merged_at < kRegretWithinSeconds);
        }
    }
    if (!regret) return;
    regrets_ = std::min(regrets_ + 1, kRegretsMax);
    regrets_at_ = now;
}

void Planner::measure(std::size_t index, double seconds, double load) {
    segments_[index].rates.add(seconds, load, (kPeriods * kWindowsOfLongPeriod + 1) * window());
    segments_[index].measured += seconds;
}

std::optional<Plan> Planner::decide(double now, bool may_merge) {
    if (options_.mode == Mode::kOff) return std::nullopt;
    judge_splits();
    Plan plan;
    plan_splits(plan);
    if (may_merge) plan_merges(plan, now);
    for (Tracked& one : segments_) one.measured = 0;
    if (plan.request.sealed.empty()) return std::nullopt;
    return plan;
}

std::size_t Planner::hot_keys() const {
    return static_cast<std::size_t>(
        std::ranges::count_if(segments_, [](const Tracked& one) { return one.hot_key_load.has_value(); }));
}

std::size_t Planner::partition_of(const Tracked& one) const {
    return static_cast<std::size_t>(std::ranges::upper_bound(bounds_.borders, one.segment.range.low) -
                                    bounds_.borders.begin());
}

// ---- Learning ----

void Planner::judge_splits() {
    const std::size_t hot_before = hot_keys();
    bool judged = false;
    for (std::size_t begin = 0, end = 0; begin < segments_.size(); begin = end) {
        while (end < segments_.size() && segments_[end].parent == segments_[begin].parent) ++end;
        if (segments_[begin].parent && judge_split(begin, end)) judged = true;
    }
    // A profile with one spike would aim all later splits at a single key, which no split can divide.
    if (hot_keys() > hot_before) {
        profile_ = {};
    } else if (judged) {
        learn();
    }
}

bool Planner::judge_split(std::size_t begin, std::size_t end) {
    const std::span<Tracked> parts = std::span{segments_}.subspan(begin, end - begin);
    double total = 0;
    for (const Tracked& part : parts) {
        const std::optional<double> load = part.rates.mean(window());
        if (!load) return false;
        total += *load;
    }
    // A split cannot be judged while the writers are nearly idle.
    if (total < kMergeBelow) return false;
    for (Tracked& part : parts) {
        const double load = *part.rates.mean(window());
        const bool futile = load >= kFutileShare * total;
        part.futile_splits = futile ? part.futile_splits + 1 : 0;
        part.narrowed = futile ? part.narrowed * width_of(*part.parent) / width_of(part.segment) : 1;
        part.parent.reset();
        if (part.futile_splits < kFutileSplitsMax && part.narrowed < kNarrowedMax) continue;
        part.hot_key_load = 0;  // load_to_split() fills it in
    }
    return true;
}

// Learns from all segments at once, because only simultaneous loads are comparable.
void Planner::learn() {
    for (const Tracked& one : segments_) {
        const std::optional<double> load = one.rates.mean(window());
        if (load && !one.hot_key_load) profile_.learn(one.segment.range, *load);
    }
    profile_.shrink_to(4 * segments_.size() + 256);
}

// ---- Splits ----

std::optional<double> Planner::overload(const Tracked& one) const {
    if (options_.mode == Mode::kSlow) {
        const auto [two, five, ten, twenty] = one.rates.averages();
        if (one.rates.age() < RateRecord::kAverageSeconds[2] || (two <= 5 && five <= 2 && ten <= 1))
            return std::nullopt;
        return std::max({two, five, ten});
    }
    for (const double period : {window() / kPeriods, window() * kWindowsOfLongPeriod}) {
        const auto spread = one.rates.spread(kPeriods, period);
        if (spread && spread->lowest > 1) return spread->median;
    }
    return std::nullopt;
}

std::optional<double> Planner::load_to_split(Tracked& one) const {
    const std::optional<double> load = overload(one);
    if (one.hot_key_load) {
        if (load && *one.hot_key_load == 0) one.hot_key_load = load;
        // The key has cooled down, or the load has changed so much that other keys may cause it. One more split will
        // show whether they do.
        const bool changed = load ? *load < *one.hot_key_load / 2 || *load > *one.hot_key_load * 2
                                  : merge_load(one).value_or(1) < kMergeBelow;
        if (!changed) return std::nullopt;
        one.hot_key_load.reset();
    }
    if (!load || one.measured == 0 || one.parent || width_of(one.segment) < kNarrowestRange) return std::nullopt;
    const auto recent = one.rates.spread(kPeriods, window() / kPeriods);
    one.batched = recent && recent->lowest < kMergeBelow;
    return load;
}

std::vector<KeyRange> Planner::parts_of(const Tracked& one, double load, std::size_t most) const {
    most = std::min(most, one.futile_splits > 0 ? kPartsAfterFutileSplit : kPartsMax);
    if (options_.mode == Mode::kSlow) most = std::clamp<std::size_t>(bounds_.factor, 2, most);
    const double needed = std::max(std::round(load / kSplitTo), std::ceil(load / kPartLoadMax));
    const auto parts = static_cast<std::size_t>(std::min(needed, static_cast<double>(most)));
    const std::vector<KeyRange> exact = profile_.divide(one.segment.range, parts);

    const BorderGrid grid{bounds_.min_segments};
    const auto snapped = grid.snap(exact);
    if (!snapped) return segments_max() > BorderGrid::kRangesMax ? exact : std::vector<KeyRange>{};
    for (std::size_t tried = parts; tried <= std::min(2 * parts, most); ++tried) {
        const std::vector<KeyRange> ranges = *grid.snap(profile_.divide(one.segment.range, tried));
        if (load * profile_.largest_share(ranges) <= kPartLoadMax) return ranges;
    }
    return *snapped;
}

void Planner::plan_splits(Plan& plan) {
    std::vector<std::pair<double, const Tracked*>> wanted;
    for (Tracked& one : segments_) {
        if (const std::optional<double> load = load_to_split(one)) wanted.emplace_back(*load, &one);
    }
    // Near the limit, the hottest segments go first.
    std::ranges::sort(wanted, std::greater{});
    std::size_t room = std::min(segments_max() - std::min(segments_max(), segments_.size()), kChangedSegmentsMax);
    std::vector<std::size_t> rooms(bounds_.borders.size() + 1,
                                   bounds_.borders.empty() ? SIZE_MAX : kMaxPartitionSegments);
    for (const Tracked& one : segments_) rooms[partition_of(one)] -= std::min<std::size_t>(rooms[partition_of(one)], 1);
    for (const auto& [load, one] : wanted) {
        std::size_t& in_partition = rooms[partition_of(*one)];
        if (room == 0 || in_partition == 0) continue;
        const std::vector<KeyRange> ranges = parts_of(*one, load, std::min(room, in_partition) + 1);
        if (ranges.size() < 2) continue;
        in_partition -= ranges.size() - 1;
        room -= ranges.size() - 1;
        plan.request.sealed.push_back(one->segment.id);
        plan.request.ranges.insert(plan.request.ranges.end(), ranges.begin(), ranges.end());
        ++plan.splits;
    }
}

// ---- Merges ----

// The result is never below kMergeBelow for a segment that overload() wants to split.
std::optional<double> Planner::merge_load(const Tracked& one) const {
    if (options_.mode == Mode::kSlow) {
        if (one.rates.age() < RateRecord::kAverageSeconds[3]) return std::nullopt;
        return std::ranges::max(one.rates.averages());
    }
    const auto spread = one.rates.spread(kPeriods, window());
    const auto longer = one.batched ? one.rates.spread(kPeriods, window() * kWindowsOfLongPeriod) : spread;
    return spread && longer ? std::optional{std::max(spread->highest, longer->highest)} : std::nullopt;
}

double Planner::merge_delay(double now) {
    for (; regrets_ > 0 && now - regrets_at_ >= kForgiveAfterSeconds; --regrets_) regrets_at_ += kForgiveAfterSeconds;
    return window() * std::pow(2, std::max(0, regrets_ - kFreeRegrets));
}

void Planner::plan_merges(Plan& plan, double now) {
    const double max_wait = merge_delay(now);
    std::vector<MergeCandidate> candidates;
    bool due = false;
    for (std::size_t i = 0; i < segments_.size(); ++i) {
        Tracked& one = segments_[i];
        const double load = merge_load(one).value_or(kMergeBelow);
        const bool cold =
            i > 0 && partition_of(one) == partition_of(segments_[i - 1]) && candidates.back().load + load < kMergeBelow;
        const double measured = cold ? std::min(one.measured, segments_[i - 1].measured) : 0;
        one.mergeable_for = cold ? one.mergeable_for + measured : 0;
        due = due || (measured > 0 && one.mergeable_for >= max_wait);
        // Also merge segments that would be due soon, so that one drop in load costs only one epoch.
        candidates.push_back({load, width_of(one.segment), one.mergeable_for > (max_wait - window()) / 2});
    }
    const std::size_t count = segments_.size() - plan.splits + plan.request.ranges.size();
    if (!due || count <= bounds_.min_segments) return;
    const std::size_t removable = std::min(count - bounds_.min_segments, kChangedSegmentsMax);
    for (const auto [begin, end] : choose_merges(std::move(candidates), kMergeBelow, removable)) {
        for (std::size_t i = begin; i < end; ++i) plan.request.sealed.push_back(segments_[i].segment.id);
        plan.request.ranges.push_back({segments_[begin].segment.range.low, segments_[end - 1].segment.range.high});
        ++plan.merges;
    }
}

}  // namespace millrace::controller::scaling
