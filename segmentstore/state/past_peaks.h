// SPDX-License-Identifier: Apache-2.0
//
// The part of a snapshot's row that holds the peaks of the segment's past runs (docs/formats/snapshot.md). Without it,
// a container that opens must read each run's marks, which grow with the history. Pure.
#pragma once

#include "common/base/result.h"
#include "segmentstore/state/past_digests.h"
#include "segmentstore/state/snapshot.h"

namespace millrace::container {

// Adds the part if the row has runs. REQUIRES: the row has no part of this or a higher type.
void add_peaks_part(const PastDigests& digests, SnapshotSegment& row);
// Gives a digest to each run whose peak the row has. Errors: kCorrupt, kUnsupported (a newer version).
Result<void> restore_peaks(const SnapshotSegment& row, PastDigests& digests);

}  // namespace millrace::container
