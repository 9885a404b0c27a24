// SPDX-License-Identifier: Apache-2.0
//
// Finds out whether a stream that a group has read to its end was replaced by a new one of the same name. The group
// holds no segment of such a stream, so no read would ever fail. Thread rule: executor-confined. Lifetime: the client
// core outlives every call.
#pragma once

#include "client/client_core.h"
#include "client/group/state.h"

namespace millrace::client::group {

// Maps a stream to one of its last segments. That is empty if only Java readers, or earlier versions, saw the end.
using FinishedStreams = std::map<StreamName, std::optional<SegmentId>>;

// The sealed streams that the group has read completely. Leaves out those in which the group has an end of its own.
FinishedStreams finished_streams(const State& state);

// Records that `last` has no successors, unless the state names such a segment of its stream already.
void note_last_segment(const State& state, const Segment& last, Updates& updates);

Task<Result<bool>> stream_exists(ClientCore& client, StreamName stream);
// Returns false if the stream does not exist.
Task<Result<bool>> was_replaced(ClientCore& client, StreamName stream, std::optional<SegmentId> last);

}  // namespace millrace::client::group
