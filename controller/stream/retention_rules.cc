// SPDX-License-Identifier: Apache-2.0
#include "controller/stream/retention_rules.h"

#include <algorithm>
#include <map>

#include "common/base/check.h"

namespace millrace::controller::stream {

namespace {

// The target number of cuts within the retained range. A stream keeps at most 1/64 more than required, plus one
// period's data.
constexpr std::int64_t kCutsWithin = 64;

}  // namespace

std::int64_t left_by(const RetentionPolicy& policy, const CutMark& cut, const CutMark& end) {
    const std::int64_t left =
        policy.by == RetentionPolicy::By::kTime ? end.time_ms - cut.time_ms : end.bytes - cut.bytes;
    return std::max<std::int64_t>(left, 0);
}

std::optional<std::size_t> newest_that_leaves(const RetentionPolicy& policy, const std::vector<CutMark>& cuts,
                                              const CutMark& end, std::int64_t amount) {
    for (std::size_t i = cuts.size(); i-- > 0;) {
        if (left_by(policy, cuts[i], end) >= amount) return i;
    }
    return std::nullopt;
}

std::optional<std::size_t> cut_for_maximum(const RetentionPolicy& policy, const std::vector<CutMark>& cuts,
                                           const CutMark& end) {
    std::size_t fits = 0;
    while (fits < cuts.size() && left_by(policy, cuts[fits], end) > policy.most) ++fits;
    if (fits == 0) return std::nullopt;
    // After a pause of the writers, the next cut lies behind their newest events.
    const bool is_close =
        fits < cuts.size() && policy.most - left_by(policy, cuts[fits], end) <= 2 * precision_of(policy.most);
    return is_close ? fits : fits - 1;
}

std::optional<std::int64_t> next_bound_ms(const RetentionPolicy& policy, const std::vector<CutMark>& cuts,
                                          std::int64_t now_ms) {
    // Further ahead than any server runs, and far from an overflow.
    constexpr std::int64_t kFarMs = std::int64_t{1} << 50;
    std::optional<std::int64_t> next;
    for (const CutMark& cut : cuts) {
        for (const std::int64_t age : {policy.least, policy.most > 0 ? policy.most + 1 : 0}) {
            if (age <= 0 || age > kFarMs) continue;
            const std::int64_t time = std::min(cut.time_ms, now_ms) + age;
            if (time > now_ms) next = std::min(next.value_or(time), time);
        }
    }
    return next;
}

std::int64_t precision_of(std::int64_t bound) { return bound / kCutsWithin; }

bool worth_a_cut(const RetentionPolicy& policy, const std::optional<CutMark>& newest, const CutMark& end) {
    if (!newest) return true;
    // A cut from the future would otherwise block new cuts until the clock catches up.
    if (policy.by == RetentionPolicy::By::kTime && newest->time_ms > end.time_ms) return true;
    return left_by(policy, *newest, end) >= spacing_of(policy);
}

std::size_t least_missed(const RetentionPolicy& policy, const std::vector<CutMark>& cuts) {
    MR_CHECK(cuts.size() >= 3);
    std::size_t found = 1;
    for (std::size_t i = 2; i + 1 < cuts.size(); ++i) {
        const auto apart = [&](std::size_t at) { return left_by(policy, cuts[at - 1], cuts[at + 1]); };
        if (apart(i) < apart(found)) found = i;
    }
    return found;
}

std::vector<std::size_t> front_of(const std::vector<Span>& spans) {
    struct Place {
        std::size_t span = 0;
        bool passable = false;
    };
    std::map<double, Place> front;  // by the lowest key
    std::vector<std::size_t> later;
    const auto enter = [&](std::size_t i) {
        front[spans[i].segment.range.low] = {i, spans[i].ends && spans[i].from == spans[i].to};
    };
    const auto overlapping = [&](const KeyRange& keys) {
        auto first = front.upper_bound(keys.low);
        if (first != front.begin() && spans[std::prev(first)->second.span].segment.range.high > keys.low) --first;
        return std::pair{first, front.lower_bound(keys.high)};
    };
    for (std::size_t i = 0; i < spans.size(); ++i) {
        if (const auto [first, last] = overlapping(spans[i].segment.range); first == last) {
            enter(i);
        } else {
            later.push_back(i);
        }
    }
    std::ranges::sort(
        later, {}, [&](std::size_t i) { return std::pair{spans[i].segment.id.epoch(), spans[i].segment.range.low}; });
    // Each pass takes the smallest run of new segments that replaces whole segments of the front.
    for (std::size_t begin = 0, end = 0; begin < later.size(); begin = end) {
        const Segment& first = spans[later[begin]].segment;
        KeyRange keys = first.range;
        const auto ends_at_a_bound = [&] {
            return spans[std::prev(overlapping(keys).second)->second.span].segment.range.high == keys.high;
        };
        for (end = begin + 1; end < later.size() && !ends_at_a_bound(); ++end) {
            const Segment& next = spans[later[end]].segment;
            if (next.id.epoch() != first.id.epoch() || next.range.low != keys.high) break;
            keys.high = next.range.high;
        }
        const auto [from, to] = overlapping(keys);
        const bool passes = from->first == keys.low && ends_at_a_bound() &&
                            std::all_of(from, to, [](const auto& one) { return one.second.passable; });
        if (passes) {
            front.erase(from, to);
            for (std::size_t i = begin; i < end; ++i) enter(later[i]);
        } else {
            // No later segment may take these keys either, or the cut would skip this run.
            for (auto at = from; at != to; ++at) at->second.passable = false;
        }
    }
    std::vector<std::size_t> indexes;
    for (const auto& [low, place] : front) indexes.push_back(place.span);
    std::ranges::sort(indexes);
    return indexes;
}

void finish_predecessors(const std::vector<Span>& spans, std::vector<std::int64_t>& offsets) {
    std::map<double, double> entered;  // disjoint ranges of keys, from low to high
    for (std::size_t i = spans.size(); i-- > 0;) {
        KeyRange keys = spans[i].segment.range;
        auto at = entered.upper_bound(keys.low);
        if (at != entered.begin() && std::prev(at)->second > keys.low) --at;
        const bool precedes = at != entered.end() && at->first < keys.high;
        if (precedes && spans[i].ends) offsets[i] = spans[i].to;
        if (!precedes && offsets[i] == 0) continue;
        for (; at != entered.end() && at->first < keys.high; at = entered.erase(at)) {
            keys = {std::min(keys.low, at->first), std::max(keys.high, at->second)};
        }
        entered.emplace(keys.low, keys.high);
    }
}

std::vector<std::int64_t> spread(std::vector<Span>& spans, const std::vector<std::int64_t>& limits,
                                 std::int64_t bytes) {
    std::vector<std::size_t> front;
    for (;;) {
        front = front_of(spans);
        const auto is_sealed = [&](std::size_t i) { return spans[i].ends && limits[i] == spans[i].to; };
        std::int64_t sealed = 0;
        for (const std::size_t i : front) sealed += is_sealed(i) ? spans[i].to - spans[i].from : 0;
        if (sealed == 0 || sealed > bytes) break;
        bytes -= sealed;
        for (const std::size_t i : front) spans[i].from = is_sealed(i) ? spans[i].to : spans[i].from;
    }
    std::vector<std::int64_t> targets;
    for (const Span& span : spans) targets.push_back(span.from);
    std::int64_t total = 0;
    for (const std::size_t i : front) total += limits[i] - spans[i].from;
    for (const std::size_t i : front) {
        const std::int64_t gap = limits[i] - spans[i].from;
        if (gap == 0) continue;
        const double part = static_cast<double>(gap) / static_cast<double>(total);
        const std::int64_t share = std::min({gap, bytes, static_cast<std::int64_t>(part * static_cast<double>(bytes))});
        targets[i] += share;
        bytes -= share;
        total -= gap;
    }
    return targets;
}

}  // namespace millrace::controller::stream
