// SPDX-License-Identifier: Apache-2.0
//
// What workers and controllers both need to read the messages of workers.proto (docs/formats/workers.md). Pure.
#pragma once

#include <algorithm>
#include <chrono>
#include <map>
#include <string>

#include "common/base/binary.h"
#include "common/model/segment_places.h"
#include "proto/controller/bookmark_calls.h"
#include "proto/records/workers.pb.h"

namespace millrace::proto {

// A range gets no more workers before its events have waited this long.
inline constexpr std::chrono::milliseconds kBehindAfter{2'000};

// How long syncWorker waits for news. A client would take a longer wait for the sign of a failed controller.
inline std::chrono::milliseconds sync_interval(std::chrono::milliseconds takeover) {
    return std::min(takeover / 10, std::chrono::milliseconds{400});
}

// REQUIRES for these two: the id has its length.
inline std::uint64_t revision_in(std::string_view range_id) { return BigEndianReader{as_bytes(range_id)}.u64(); }
inline std::uint64_t nonce_in(std::string_view range_id) { return revision_in(range_id.substr(kRangeIdBytes / 2)); }

// Whether the record proves that no worker will ever run the range again. A later record may yet name a newer id.
inline bool has_outlived(const records::WorkersRecord& record, std::string_view range_id) {
    return range_id.size() == kRangeIdBytes && revision_in(range_id) < record.revision() &&
           std::ranges::none_of(record.ranges(), [&](const auto& range) { return range.id() == range_id; });
}

inline bool has_timer_rows(const records::WorkersRecord& record) {
    return record.has_timers() || record.expires_since_ms() != 0;
}

inline KeyRange keys_of(const records::RangeRecord& range) { return {range.low(), range.high()}; }
inline StreamName stream_of(const records::KeyedPosition& position) { return {position.scope(), position.stream()}; }
inline StreamName stream_of(const records::WorkersInput& input) { return stream_of(input.until()); }
// The keys whose segments the range reads in this input.
inline KeyRange keys_read(const records::RangeRecord& range, const records::WorkersInput& input) {
    return input.is_pruned() ? keys_of(range) : KeyRange{};
}

using PositionList = google::protobuf::RepeatedPtrField<records::KeyedPosition>;
using PlacesByStream = std::map<StreamName, SegmentPlaces>;

// Leaves out the segments that lack valid keys.
inline SegmentPlaces to_places(const records::KeyedPosition& position) {
    SegmentPlaces places;
    const int count =
        std::min({position.segments_size(), position.offsets_size(), position.lows_size(), position.highs_size()});
    for (int i = 0; i < count; ++i) {
        const KeyRange keys{position.lows(i), position.highs(i)};
        if (keys.low >= 0 && keys.low < keys.high && keys.high <= 1)
            places.emplace_hint(places.end(), SegmentId{position.segments(i)}, SegmentPlace{keys, position.offsets(i)});
    }
    for (const std::int64_t segment : position.ended()) {
        if (const auto found = places.find(SegmentId{segment}); found != places.end()) found->second.has_ended = true;
    }
    return places;
}

inline PlacesByStream to_places(const PositionList& positions) {
    PlacesByStream all;
    for (const records::KeyedPosition& position : positions) all[stream_of(position)] = to_places(position);
    return all;
}

inline records::KeyedPosition to_position(const StreamName& stream, const SegmentPlaces& places) {
    records::KeyedPosition position;
    position.set_scope(stream.scope);
    position.set_stream(stream.stream);
    for (const auto& [segment, place] : places) {
        position.add_segments(segment.value);
        position.add_offsets(place.offset);
        position.add_lows(place.keys.low);
        position.add_highs(place.keys.high);
        if (place.has_ended) position.add_ended(segment.value);
    }
    return position;
}

inline PositionList to_positions(const PlacesByStream& all) {
    PositionList positions;
    for (const auto& [stream, places] : all) *positions.Add() = to_position(stream, places);
    return positions;
}

// These two convert the field `places` of a bookmark. Malformed bytes give no positions.
inline std::string encode_places(const PlacesByStream& all, const records::RangeTimers& timers = {}) {
    records::RangePositions range;
    *range.mutable_positions() = to_positions(all);
    if (timers.ByteSizeLong() > 0) *range.mutable_timers() = timers;
    return range.SerializeAsString();
}
inline PlacesByStream decode_places(const std::string& bytes, records::RangeTimers* timers = nullptr) {
    records::RangePositions range;
    if (!range.ParseFromString(bytes)) return {};
    if (timers != nullptr) *timers = range.timers();
    return to_places(range.positions());
}

}  // namespace millrace::proto
