// SPDX-License-Identifier: Apache-2.0
//
// Restores what a group's state omits. It names only the segments being read, so it has a gap in the key space where a
// merged segment waits for its last predecessor, or where the group has reached its end. A position must name the
// finished segments there (docs/formats/positions.md#completeness).
// Thread rule: executor-confined. Lifetime: the client core outlives every call.
#pragma once

#include "client/client_core.h"
#include "client/group/state.h"
#include "millrace/event_reader.h"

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

// Adds the finished segments that the offsets omit, each at its end. Errors: those of find_frontier().
Task<Result<Cut>> complete_offsets(ClientCore& client, StreamName stream, Cut offsets, Cut until = {});
// The offsets of the frontier's position.
Task<Result<Cut>> complete_offsets(ClientCore& client, StreamName stream, Frontier frontier);
// For a stored position in which an omission means "read". It stays as it is if it does not fit its stream.
Task<Result<Position>> complete_stored(ClientCore& client, Position position, Cut until = {});
// kInvalidArgument begins with `what`, and has the text that would work: the position omits some keys.
Task<Result<void>> check_complete(ClientCore& client, std::string what, Position position);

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
