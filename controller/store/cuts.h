// SPDX-License-Identifier: Apache-2.0
//
// Resolves stream cuts against a stream's history. A cut may name a segment that has outlived its dropped epoch.
// Thread rule: that of the store. Lifetime: the store outlives the calls.
#pragma once

#include <cstdint>
#include <memory>
#include <vector>

#include "controller/store/stream_store.h"
#include "controller/stream/cut.h"

namespace millrace::controller::store {

using SharedStream = std::shared_ptr<const StoredStream>;

// The newest epoch that clients may know: the current one, or the last that a running scale has announced.
std::int32_t newest_announced_epoch(const records::StreamRecord& record);

// The segments that the epoch created; for a dropped epoch, only those that have outlived it. kCorrupt: a record refers
// to an epoch that does not exist yet.
Task<Result<std::vector<stream::Segment>>> created_in_epoch(StreamStore& store, StreamName name, SharedStream stream,
                                                            std::int32_t epoch);

// Returns a kept epoch that a reader at the cut has reached for all keys. It is the newest such epoch, or at most two
// chunks older. One long-lived segment can make Cut::first_epoch() far older.
Task<Result<std::int32_t>> epoch_reached(StreamStore& store, StreamName name, SharedStream stream, stream::Cut cut);
// Returns the segments that a walk from epoch `first`, a result of epoch_reached(), meets in `epoch`, oldest first. The
// walk meets every segment that the reader has not finished, and may meet others.
Task<Result<std::vector<stream::Segment>>> segments_met(StreamStore& store, StreamName name, SharedStream stream,
                                                        std::int32_t first, std::int32_t epoch);

// Returns the segments of the current and all earlier epochs that a reader at the cut has not finished, sorted by id.
Task<Result<std::vector<stream::Segment>>> kept_segments(StreamStore& store, StreamName name, SharedStream stream,
                                                         stream::Cut cut);

// kInvalidArgument: the cut names unknown segments, or no reader could reach it.
Task<Result<stream::Cut>> find_cut(StreamStore& store, StreamName name, SharedStream stream,
                                   records::StreamCutRecord cut);

// Resolves a cut from the stream's own record: the current head or an earlier one. An empty cut, and one with a
// forgotten segment, mean the start of the kept history. After a drop, that lies before the head. Errors: kCorrupt.
Task<Result<stream::Cut>> accepted_cut(StreamStore& store, StreamName name, SharedStream stream,
                                       records::StreamCutRecord cut);

}  // namespace millrace::controller::store
