// SPDX-License-Identifier: Apache-2.0
//
// A segment as a snapshot stores it. Pure.
#pragma once

#include "segmentstore/state/segment.h"
#include "segmentstore/state/snapshot.h"

namespace millrace::tiering {

// `committed` is the container's newest committed operation.
container::SnapshotSegment snapshot_row(const container::Segment& segment, container::Lsn committed);

}  // namespace millrace::tiering
