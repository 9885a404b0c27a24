// SPDX-License-Identifier: Apache-2.0
#include "controller/stream/epoch.h"

#include <algorithm>
#include <limits>

namespace millrace::controller::stream {

namespace {

constexpr std::int32_t kLastStandIn = std::numeric_limits<std::int32_t>::max();
constexpr std::int32_t kFirstStandIn = kLastStandIn - static_cast<std::int32_t>(kMaxSegments);

std::span<const Segment> overlapping(std::span<const Segment> sorted, KeyRange keys) {
    return {std::ranges::partition_point(sorted, [&](const Segment& one) { return one.range.high <= keys.low; }),
            std::ranges::partition_point(sorted, [&](const Segment& one) { return one.range.low < keys.high; })};
}

}  // namespace

const Segment* Epoch::find(SegmentId id) const {
    const auto found = std::find_if(segments.begin(), segments.end(), [id](const Segment& s) { return s.id == id; });
    return found == segments.end() ? nullptr : &*found;
}

std::vector<KeyRange> even_ranges(std::size_t count) {
    MR_CHECK(count >= 1 && count <= kMaxSegments);
    const double width = 1.0 / static_cast<double>(count);
    std::vector<KeyRange> ranges;
    ranges.reserve(count);
    double low = 0.0;
    for (std::size_t i = 0; i < count; ++i) {
        // The last product can come out as 0.9999999999999999, which no client accepts.
        const double high = i + 1 == count ? 1.0 : static_cast<double>(i + 1) * width;
        ranges.push_back({low, high});
        low = high;
    }
    return ranges;
}

Epoch first_epoch(std::size_t count, std::uint32_t first_number, std::int64_t created_ms) {
    Epoch epoch;
    epoch.created_ms = created_ms;
    std::uint32_t number = first_number;
    for (const KeyRange& range : even_ranges(count)) {
        epoch.segments.push_back({SegmentId::of(static_cast<std::int32_t>(number++), StreamEpoch{0}), range});
    }
    return epoch;
}

Result<void> check_tiles(const std::vector<Segment>& segments) {
    double end = 0.0;
    for (const Segment& segment : segments) {
        if (segment.range.low != end || !(segment.range.low < segment.range.high)) {
            return Error{ErrorCode::kCorrupt, "segment " + std::to_string(segment.id.value) + " begins at " +
                                                  std::to_string(segment.range.low) + " and not at " +
                                                  std::to_string(end) + ", or is empty"};
        }
        end = segment.range.high;
    }
    if (end != 1.0)
        return Error{ErrorCode::kCorrupt, "the last segment ends at " + std::to_string(end) + ", not at 1.0"};
    return ok();
}

std::vector<Successor> successors(std::span<const Segment> before, std::span<const Segment> after, KeyRange keys) {
    std::vector<Successor> result;
    for (const Segment& heir : overlapping(after, keys)) {
        Successor& successor = result.emplace_back(Successor{heir, {}});
        for (const Segment& old : overlapping(before, heir.range)) successor.predecessors.push_back(old.id);
    }
    return result;
}

std::vector<Successor> successors_of_forgotten(SegmentId segment, const std::vector<Segment>& current) {
    // The barrier has no keys, so writers skip it. Readers must finish it first, and fail when they ask for its
    // successors.
    std::int32_t number = kLastStandIn;
    const Segment barrier{SegmentId::of(number, segment.epoch()), KeyRange{1.0, 1.0}};
    std::vector<Successor> result;
    for (Segment heir : current) {
        // Clients refuse an older successor, and a gap. An older segment shares no keys with this one, so no writer
        // uses its stand-in.
        if (heir.id < segment) heir.id = SegmentId::of(--number, segment.epoch());
        result.push_back({heir, {segment, barrier.id}});
    }
    result.push_back({barrier, {}});
    return result;
}

bool is_stand_in(SegmentId segment) { return segment.number() >= kFirstStandIn; }

}  // namespace millrace::controller::stream
