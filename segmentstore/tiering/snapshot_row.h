// SPDX-License-Identifier: Apache-2.0
//
// A segment as a snapshot stores it. Pure.
#pragma once

#include "segmentstore/state/segment_table.h"
#include "segmentstore/state/snapshot.h"

namespace millrace::tiering {

// `committed` is the container's newest committed operation.
container::SnapshotSegment snapshot_row(const container::Segment& segment, container::Lsn committed);
// The reverse, which does not add the segment to the table. It moves the lists out of the row.
std::shared_ptr<container::Segment> segment_of(const container::SegmentTable& table, container::SnapshotSegment& row);
// Returns no shelves if the snapshot has none. Errors: kCorrupt.
Result<container::Shelves> shelves_of(const container::Snapshot& snapshot);

}  // namespace millrace::tiering
