// SPDX-License-Identifier: Apache-2.0
//
// Compares the committed positions of a group's ranges (docs/internals/decisions/workers.md#positions). Pure.
#pragma once

#include <optional>
#include <vector>

#include "proto/controller/key_ranges.h"

namespace millrace::controller::workers {

// For each range of a record, in its order.
using RangePlaces = std::vector<proto::PlacesByStream>;

// Returns the position that all ranges have reached. It names every segment that any of them names.
proto::PlacesByStream lowest_of(const RangePlaces& ranges);

// How far any range has read in each of those segments. One that a range has left behind has the highest offset.
proto::PlacesByStream highest_of(const records::WorkersRecord& record, const RangePlaces& ranges);

// Returns a range that has not reached `highest`. If there is none, all stand at the lowest position.
std::optional<int> laggard_among(const RangePlaces& ranges, const proto::PlacesByStream& highest);

// The position from which a range reads all segments of its pruned inputs.
proto::PlacesByStream widened(const records::WorkersRecord& record, const records::RangeRecord& range,
                              proto::PlacesByStream own, const proto::PlacesByStream& lowest);

}  // namespace millrace::controller::workers
