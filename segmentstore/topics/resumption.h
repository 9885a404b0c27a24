// SPDX-License-Identifier: Apache-2.0
//
// Finds a place in a topic's segment without the frames before it. It walks on to the next known place, and counts back
// from there (docs/internals/decisions/damage.md#where-events-go-on).
// Thread rule: the container's executor. All calls have the errors of StoredFrames::load().
#pragma once

#include <optional>
#include <vector>

#include "segmentstore/topics/stored_frames.h"

namespace millrace::topics {

// Returns the marks of the spans that overlap the range, followed by an empty mark at the end of the last one. A mark
// has an index only if that cannot be read.
Task<Result<std::vector<container::IndexMark>>> spans_of(StoredFrames& frames, StoredPosition from, StoredPosition to);
// Returns the first place at or after the position that a mark, a loss or the segment's end gives.
Task<Result<TopicPlace>> next_known_place(StoredFrames& frames, StoredPosition position);
// Returns the first place whose numbers follow from a walk between one of the sorted `borders` and `known`. Returns
// `known` if there is none.
Task<Result<TopicPlace>> count_back(StoredFrames& frames, std::vector<std::int64_t> borders, TopicPlace known);

}  // namespace millrace::topics
