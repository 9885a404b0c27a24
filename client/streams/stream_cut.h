// SPDX-License-Identifier: Apache-2.0
//
// Converts a reader's position to the protocol's stream cut (docs/protocol/controller.md). The two differ while a
// merged segment waits for a predecessor. For the keys of its finished predecessors, a position names a finished
// segment or none; a cut names the waiting segment, with a negative offset.
// Pure functions; any thread.
#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "client/control/controller_client.h"

namespace millrace::client {

// Returns the keys that no active segment of a position covers; they continue in a waiting successor. `ranges` holds
// the key range of every segment in the position.
std::vector<KeyRange> keys_that_wait(const std::map<SegmentId, KeyRange>& ranges);

// `successors` covers all segments of the position, in any order, with duplicates allowed. It is unused if no key
// waits.
std::map<SegmentId, std::int64_t> stream_cut(std::map<SegmentId, std::int64_t> offsets,
                                             const std::map<SegmentId, KeyRange>& ranges,
                                             const std::vector<Successor>& successors);

}  // namespace millrace::client
