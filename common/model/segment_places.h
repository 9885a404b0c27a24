// SPDX-License-Identifier: Apache-2.0
//
// A position that names the keys of its segments, so that positions can be compared without the stream's history
// (docs/formats/workers.md#positions). For each key, the oldest segment that has it comes next. Pure; any thread.
#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "common/model/key_range.h"
#include "common/model/segment_name.h"

namespace millrace {

struct SegmentPlace {
    KeyRange keys;
    std::int64_t offset = 0;
    // All its events are read, whatever the offset. It stays until its successors take its place.
    bool has_ended = false;
    bool operator==(const SegmentPlace&) const = default;
};
using SegmentPlaces = std::map<SegmentId, SegmentPlace>;

// Whether a reader of the keys `read`, which stands at `places`, has left the segment behind.
bool has_passed(const SegmentPlaces& places, const KeyRange& read, SegmentId segment, const KeyRange& keys);

// The segments that share no key with an older one, in ascending order. The others wait.
std::vector<SegmentId> unblocked_in(const SegmentPlaces& places);

}  // namespace millrace
