// SPDX-License-Identifier: Apache-2.0
//
// A stream's shape at one time: which segments cover which keys. Pure values; any thread.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "common/base/result.h"
#include "common/model/ids.h"
#include "common/model/key_range.h"
#include "common/model/segment_name.h"

namespace millrace::controller::stream {

// The most segments that a stream may have at once.
inline constexpr std::size_t kMaxSegments = 10'000;
// The most past epochs that a stream's history may hold at once.
inline constexpr std::int32_t kKeptEpochsMax = 1 << 20;
// The two halves of a segment's id never wrap. These limits leave room for the epochs of commits that are already
// acknowledged, and for the numbers that a recovery adds.
inline constexpr std::int32_t kMaxEpoch = 2'140'000'000;
inline constexpr std::int32_t kMaxSegmentNumber = 2'140'000'000;

struct Segment {
    SegmentId id;
    KeyRange range;
    auto operator<=>(const Segment&) const = default;
};

struct Epoch {
    StreamEpoch epoch;
    StreamEpoch reference;          // the epoch whose key ranges this one repeats, or else this epoch
    std::int64_t created_ms = 0;    // wall time, rising from epoch to epoch
    std::vector<Segment> segments;  // sorted by key range

    const Segment* find(SegmentId id) const;
    bool operator==(const Epoch&) const = default;
};

// Divides [0, 1] into `count` equal parts: neighbours share bit-identical bounds, the last ends at exactly 1.0.
// REQUIRES: 1 <= count <= kMaxSegments.
std::vector<KeyRange> even_ranges(std::size_t count);

// Builds epoch 0 of a new stream. Its segment numbers start at `first_number`.
Epoch first_epoch(std::size_t count, std::uint32_t first_number, std::int64_t created_ms);

// Checks that `segments`, sorted by range, cover [0, 1] with no gap or overlap. kCorrupt says where they do not.
Result<void> check_tiles(const std::vector<Segment>& segments);

// A segment that took over keys, and all segments it took them from.
struct Successor {
    Segment segment;
    std::vector<SegmentId> predecessors;
    bool operator==(const Successor&) const = default;
};

// Returns the segments that took over `keys`, the range of a segment that a scale replaced. `before` and `after` are
// sorted by range. They hold either the two whole epochs, or only the segments that the scale sealed and created.
std::vector<Successor> successors(std::span<const Segment> before, std::span<const Segment> after, KeyRange keys);

// Returns the successors of a segment whose epochs are dropped, so that its keys are unknown. The answer leads a writer
// to the `current` segments, and a reader to an error (docs/internals/decisions/scaling.md#the-history-of-a-stream).
std::vector<Successor> successors_of_forgotten(SegmentId segment, const std::vector<Segment>& current);
// Whether successors_of_forgotten() may have made up this id.
bool is_stand_in(SegmentId segment);

}  // namespace millrace::controller::stream
