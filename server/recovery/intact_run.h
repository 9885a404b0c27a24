// SPDX-License-Identifier: Apache-2.0
//
// Chooses the part that a segment keeps if some of its objects are missing. An extent may end inside an event, so the
// part begins and ends where an event is known to end: at a time mark, or where a walk along the events' headers says
// so. Thread rule: one executor. Lifetime: all references outlive the call.
#pragma once

#include <cstdint>
#include <set>
#include <vector>

#include "segmentstore/state/snapshot.h"
#include "segmentstore/storage/object_storage.h"

namespace millrace::recovery {

// Reads the events on both sides of each missing object, and returns further offsets at which one ends.
Task<Result<std::vector<std::int64_t>>> find_event_ends(storage::ObjectStorage& storage, ContainerId id,
                                                        const container::SnapshotSegment& segment,
                                                        const std::set<container::ObjectId>& missing);

// Pure. Cuts the segment's extents, start offset and tiered end down to its longest run of whole events. The last
// extent may then reach beyond that end. `event_ends` is the result of find_event_ends().
void keep_longest_run(container::SnapshotSegment& segment, const std::set<container::ObjectId>& missing,
                      const std::vector<std::int64_t>& event_ends);

// Returns the begin and the end of the longest range of the segment's bytes that lies in intact objects.
std::pair<std::int64_t, std::int64_t> longest_intact_range(const container::SnapshotSegment& segment,
                                                           const std::set<container::ObjectId>& missing);

}  // namespace millrace::recovery
