// SPDX-License-Identifier: Apache-2.0
//
// Finds the bytes of merged segments (docs/formats/container.md, "Merges").
//
// A merge moves no bytes. The source loses its name, and the target lists it in Segment::sources. When tiering passes
// the merge, the target adopts the source's extents in long-term storage, the rest is written as the target's own
// bytes, and the source ends. A source can have sources itself, such as a large event in a transaction.
// Thread rule: the container's executor.
#pragma once

#include <cstdint>
#include <memory>
#include <vector>

#include "segmentstore/state/segment.h"

namespace millrace::container {

// The target offset at which the source's bytes end.
inline std::int64_t end_in_target(const Segment& source) { return source.merged->offset + source.committed.length; }

// Whether the segment was merged into another by operation `lsn` or an earlier one.
inline bool is_merged_by(const Segment& segment, Lsn lsn) { return segment.merged && segment.merged->lsn <= lsn; }

// The source that holds the target's byte at `offset`, or nullptr.
std::shared_ptr<Segment> source_at(const Segment& target, std::int64_t offset);

// Like SegmentCache::find(), but also looks in the caches of sources.
Bytes find_cached(const Segment& segment, std::int64_t offset, std::size_t length);

// Like SegmentCache::moved_before(), but also marks the source that holds the last byte before `offset`.
void mark_moved(Segment& segment, std::int64_t offset);

// Returns the tiered extents of the sources merged up to `lsn`, in order and translated to the target's offsets.
std::vector<TieredExtent> adoptable_extents(const Segment& target, Lsn lsn);

}  // namespace millrace::container
