// SPDX-License-Identifier: Apache-2.0
#include "controller/workers/positions.h"

#include "common/runtime/mutant.h"

namespace millrace::controller::workers {

proto::PlacesByStream lowest_of(const RangePlaces& ranges) {
    proto::PlacesByStream lowest;
    for (const proto::PlacesByStream& range : ranges) {
        for (const auto& [stream, places] : range) {
            SegmentPlaces& least = lowest[stream];
            for (const auto& [segment, place] : places) {
                SegmentPlace& known = least.try_emplace(segment, place).first->second;
                if (std::tie(place.has_ended, place.offset) < std::tie(known.has_ended, known.offset)) known = place;
            }
        }
    }
    // A range that lacks a segment has passed it, or else names an older one for the same keys.
    for (auto& [stream, places] : lowest) {
        const std::vector<SegmentId> unblocked = unblocked_in(places);
        for (auto& [segment, place] : places) {
            if (!std::ranges::binary_search(unblocked, segment)) place = {place.keys};
        }
    }
    return lowest;
}

proto::PlacesByStream highest_of(const records::WorkersRecord& record, const RangePlaces& ranges) {
    proto::PlacesByStream highest = lowest_of(ranges);
    for (const records::WorkersInput& input : record.inputs()) {
        const StreamName stream = proto::stream_of(input);
        for (int i = 0; i < record.ranges_size(); ++i) {
            const auto own = ranges[static_cast<std::size_t>(i)].find(stream);
            if (own == ranges[static_cast<std::size_t>(i)].end()) continue;
            const KeyRange read = proto::keys_read(record.ranges(i), input);
            for (auto& [segment, most] : highest[stream]) {
                if (!read.overlaps(most.keys)) continue;
                if (const auto named = own->second.find(segment); named != own->second.end()) {
                    most.offset = std::max(most.offset, named->second.offset);
                    most.has_ended = most.has_ended || named->second.has_ended;
                } else if (has_passed(own->second, read, segment, most.keys) &&
                           !MR_MUTANT("workers.agree_on_named_segments")) {
                    most = {most.keys, INT64_MAX, true};
                }
            }
        }
    }
    return highest;
}

std::optional<int> laggard_among(const RangePlaces& ranges, const proto::PlacesByStream& highest) {
    for (std::size_t i = 0; i < ranges.size(); ++i) {
        for (const auto& [stream, places] : ranges[i]) {
            const SegmentPlaces& furthest = highest.at(stream);
            for (const auto& [segment, place] : places) {
                const SegmentPlace& most = furthest.at(segment);
                const bool lags = most.has_ended ? !place.has_ended : place.offset < most.offset;
                if (lags || most.offset == INT64_MAX) return static_cast<int>(i);
            }
        }
    }
    return std::nullopt;
}

// No range has begun a segment that waits in the lowest position. So if this range has passed a segment, its successors
// are all unread, and the heir can look them up.
proto::PlacesByStream widened(const records::WorkersRecord& record, const records::RangeRecord& range,
                              proto::PlacesByStream own, const proto::PlacesByStream& lowest) {
    for (const records::WorkersInput& input : record.inputs()) {
        const auto least = lowest.find(proto::stream_of(input));
        if (!input.is_pruned() || least == lowest.end()) continue;
        SegmentPlaces& places = own[least->first];
        const SegmentPlaces before = places;
        for (auto [segment, place] : least->second) {
            place.has_ended = place.has_ended || has_passed(before, proto::keys_of(range), segment, place.keys);
            places.try_emplace(segment, place);
        }
    }
    return own;
}

}  // namespace millrace::controller::workers
