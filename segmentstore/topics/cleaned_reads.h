// SPDX-License-Identifier: Apache-2.0
//
// Gives a stream client the records that a cleaning has kept, at their old positions (docs/protocol/wire.md, "Gaps").
// Thread rule: the container's executor. Lifetime: the container and the decompressor outlive the call.
#pragma once

#include "segmentstore/topics/stored_frames.h"

namespace millrace::topics {

// Returns a sparse reply of at most `bytes_max` or one record, or an empty one if the segment has changed meanwhile.
// REQUIRES: the segment has a cleaned range that ends behind the position.
Task<container::ReadOutcome> read_cleaned(container::Container& container, SegmentHandle segment,
                                          EventPosition position, std::size_t bytes_max,
                                          kafka::Decompressor& decompressor, bool is_strict);

// Refuses a read up to the position `until`, because the records there are deleted. Their offsets are below `before`.
// The outcome's error has the note for the reader.
container::ReadOutcome refuse_deleted(const container::Container& container, const container::Segment& segment,
                                      EventPosition until, RecordOffset before);
// The same for the records before the segment's first position.
container::ReadOutcome refuse_before_first(const container::Container& container, const container::Segment& segment);

}  // namespace millrace::topics
