// SPDX-License-Identifier: Apache-2.0
//
// Restores what a position or checkpoint omits. Both name only the segments being read, so they have a gap in the key
// space where a merged segment waits for its last predecessor, or where the group has reached its end.
// Thread rule: executor-confined. Lifetime: the client core outlives every call.
#pragma once

#include "client/client_core.h"
#include "client/group/state.h"

namespace millrace::client::group {

struct Frontier {
    Cut active;  // no two overlap, and no offset is negative
    // The segments that will fill the gaps, each with its unfinished predecessors.
    std::map<SegmentId, std::set<SegmentId>> waiting;
    std::set<SegmentId> finished;  // the finished predecessors of the waiting segments
    std::map<SegmentId, KeyRange> ranges;

    // Converts to the controller's stream cut, where a negative offset marks a waiting segment.
    Cut stream_cut() const;
    // Whether this frontier lies beyond `end` for some key.
    bool passes(const Frontier& end) const;
};

// A negative offset means the end of its segment. `until` is the group's end, or empty.
// Errors: kNotFound (the stream or a segment), kInvalidArgument (some keys have no segment).
Task<Result<Frontier>> find_frontier(ClientCore& client, StreamName stream, Cut offsets, Cut until);

struct UnreadPart {
    SegmentId segment;
    std::int64_t offset = 0;
    std::int64_t bytes = 0;
    std::int64_t last_modified_ms = 0;  // of the segment
};

// The bytes of each segment between the frontier and `until` or the tail, except for truncated ones. Sorted by segment.
Task<Result<std::vector<UnreadPart>>> parts_after(ClientCore& client, StreamName stream, Frontier from, Cut until);
// The sum of those bytes.
Task<Result<std::int64_t>> bytes_after(ClientCore& client, StreamName stream, Frontier from, Cut until);

}  // namespace millrace::client::group
