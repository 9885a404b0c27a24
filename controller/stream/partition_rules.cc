// SPDX-License-Identifier: Apache-2.0
#include "controller/stream/partition_rules.h"

#include <algorithm>
#include <cmath>
#include <deque>
#include <map>
#include <set>

#include "common/model/topic.h"
#include "common/runtime/mutant.h"

namespace millrace::controller::stream {

namespace {

std::size_t place_of_key(const std::vector<PartitionPlace>& partitions, double key) {
    const auto found =
        std::ranges::partition_point(partitions, [key](const auto& one) { return one.keys.high <= key; });
    return std::min(static_cast<std::size_t>(found - partitions.begin()), partitions.size() - 1);
}

// A union of key ranges.
class KeySet {
public:
    bool overlaps(KeyRange keys) const {
        const auto above = ends_.lower_bound(keys.high);
        return above != ends_.begin() && std::prev(above)->second > keys.low;
    }
    bool covers(KeyRange keys) const {
        const auto above = ends_.upper_bound(keys.low);
        return above != ends_.begin() && std::prev(above)->second >= keys.high;
    }
    void add(KeyRange keys) {
        for (auto above = ends_.upper_bound(keys.high);
             above != ends_.begin() && std::prev(above)->second >= keys.low;) {
            keys = {std::min(keys.low, std::prev(above)->first), std::max(keys.high, std::prev(above)->second)};
            ends_.erase(std::prev(above));
        }
        ends_[keys.low] = keys.high;
    }

private:
    std::map<double, double> ends_;  // by the ranges' lower bounds; no two touch
};

}  // namespace

void Placement::renumber(std::vector<Segment>& segments, std::uint32_t next_number) const {
    std::map<ContainerId, std::deque<Segment*>> waiting;
    for (Segment& segment : segments)
        waiting[partitions[place_of_key(partitions, segment.range.low)].container].push_back(&segment);
    for (auto number = static_cast<std::int32_t>(next_number); !waiting.empty(); ++number) {
        const std::string name = segment_name(stream, SegmentId::of(number, StreamEpoch{0}));
        const auto queue =
            MR_MUTANT("topic.segments_anywhere") ? waiting.begin() : waiting.find(container_of(name, containers));
        if (queue == waiting.end()) continue;
        SegmentId& id = queue->second.front()->id;
        id = SegmentId::of(number, id.epoch());
        queue->second.pop_front();
        if (queue->second.empty()) waiting.erase(queue);
    }
}

std::optional<ScaleRefused> Placement::apply(const Epoch& current, ScalePlan& plan) const {
    const auto refused = [](std::string why) { return ScaleRefused{ScaleRefusal::kFailure, std::move(why)}; };
    std::vector<std::size_t> counts(partitions.size());
    for (const Segment& segment : plan.next.segments) {
        const std::size_t place = place_of_key(partitions, segment.range.low);
        const double border = partitions[place].keys.high;
        if (segment.range.high > border && !MR_MUTANT("topic.scales_across_borders")) {
            return refused("a segment would cross the border between two partitions at " + std::to_string(border) +
                           ". Split and merge within one partition");
        }
        if (++counts[place] > kMaxPartitionSegments) {
            return refused("a partition would have more than " + std::to_string(kMaxPartitionSegments) +
                           " segments. Give the topic more partitions");
        }
    }
    if (plan.next.segments.size() > kMaxTopicSegments)
        return refused("a topic has at most " + std::to_string(kMaxTopicSegments) + " segments");
    // The search takes far fewer numbers than lie between the limit and an overflow.
    if (std::int64_t{plan.created.front().id.number()} + 2 * std::ssize(plan.created) * containers > kMaxSegmentNumber)
        return refused("the stream has used up its segment numbers. Continue in a new stream");
    renumber(plan.created, static_cast<std::uint32_t>(plan.created.front().id.number()));
    std::ranges::sort(plan.created, {}, [](const Segment& one) { return one.range.low; });
    plan.next = epoch_after(current, plan.sealed, plan.created, plan.next.created_ms);
    return std::nullopt;
}

void halve_widest(std::vector<KeyRange>& partitions, std::size_t count) {
    // Even partitions differ by rounding errors.
    const auto rank = [&partitions](std::size_t index) {
        return std::pair{-std::llround((partitions[index].high - partitions[index].low) * 1e12), index};
    };
    std::set<decltype(rank(0))> widest;
    for (std::size_t index = 0; index < partitions.size(); ++index) widest.insert(rank(index));
    while (partitions.size() < count) {
        const std::size_t index = widest.extract(widest.begin()).value().second;
        const KeyRange whole = partitions[index];
        partitions[index].high = (whole.low + whole.high) / 2;
        partitions.push_back({partitions[index].high, whole.high});
        widest.insert({rank(index), rank(partitions.size() - 1)});
    }
}

std::vector<double> uncrossed_borders(const Epoch& current, const std::vector<Segment>& kept) {
    std::set<double> borders;
    for (const Segment& segment : current.segments) borders.insert(segment.range.low);
    borders.erase(0.0);
    for (const Segment& segment : kept) {
        if (segment.range.low < segment.range.high && !MR_MUTANT("topic.prelude_crosses_borders"))
            borders.erase(borders.upper_bound(segment.range.low), borders.lower_bound(segment.range.high));
    }
    return {borders.begin(), borders.end()};
}

std::vector<KeyRange> partitions_between(const std::vector<double>& borders, std::size_t count) {
    std::vector<KeyRange> partitions{{0.0, 1.0}};
    auto free = borders.begin();
    for (std::size_t next = 1; next < count; ++next) {
        const double even = static_cast<double>(next) / static_cast<double>(count);
        // Each later partition needs a border too.
        const auto end = borders.end() - static_cast<std::ptrdiff_t>(count - 1 - next);
        while (free + 1 < end && std::abs(free[1] - even) < std::abs(*free - even)) ++free;
        partitions.back().high = *free;
        partitions.push_back({*free++, 1.0});
    }
    return partitions;
}

std::vector<KeyRange> fit_ranges(const std::vector<KeyRange>& ranges, const std::vector<KeyRange>& partitions) {
    const std::size_t most = ranges.size() > kMaxTopicSegments
                                 ? std::min(kMaxPartitionSegments, kMaxTopicSegments / partitions.size())
                                 : kMaxPartitionSegments;
    std::vector<KeyRange> fitted;
    auto range = ranges.begin();
    for (const KeyRange& keys : partitions) {
        std::vector<double> lows{keys.low};
        for (; range != ranges.end() && range->low < keys.high; ++range) {
            if (range->low > keys.low) lows.push_back(range->low);
        }
        const std::size_t parts = std::min(lows.size(), most);
        for (std::size_t part = 0; part < parts; ++part) {
            fitted.push_back({lows[part * lows.size() / parts],
                              part + 1 == parts ? keys.high : lows[(part + 1) * lows.size() / parts]});
        }
    }
    return fitted;
}

std::vector<CutEntry> advance_head(const Cut& head, const std::vector<Segment>& kept, const Epoch& current,
                                   const std::function<Deletable(const Segment&)>& deletable) {
    std::map<SegmentId, std::int64_t> offsets;
    for (const CutEntry& entry : head.entries()) offsets[entry.segment.id] = entry.offset;
    // The cut stays at the end of these, because they have no successor, or one that must wait for another segment.
    std::set<SegmentId> held;
    for (const Segment& segment : current.segments) held.insert(segment.id);

    std::vector<CutEntry> entries;
    std::vector<const Segment*> passed;
    KeySet taken;
    for (auto segment = kept.begin(); segment != kept.end() && !taken.covers({0.0, 1.0});) {
        const KeyRange keys = segment->range;
        if (!taken.overlaps(keys)) {
            const Deletable may_go = deletable(*segment);
            if (may_go.whole && !held.contains(segment->id)) {
                passed.push_back(&*segment++);
                continue;
            }
            entries.push_back({*segment, std::max({may_go.position, offsets[segment->id], std::int64_t{0}})});
        } else if (!taken.covers(keys)) {
            // Not every client can begin at a cut in which a segment waits, so a predecessor stays if one is left.
            const std::size_t held_before = held.size();
            KeySet covered = taken;
            for (auto one = passed.rbegin(); one != passed.rend() && !covered.covers(keys); ++one) {
                const KeyRange shared{std::max((*one)->range.low, keys.low), std::min((*one)->range.high, keys.high)};
                if (shared.low >= shared.high || covered.covers(shared)) continue;
                held.insert((*one)->id);
                covered.add(shared);
            }
            if (held.size() > held_before) {
                entries.clear();
                passed.clear();
                taken = {};
                segment = kept.begin();
                continue;
            }
            entries.push_back({*segment, -1});
        }
        taken.add(keys);
        ++segment;
    }
    return entries;
}

}  // namespace millrace::controller::stream
