// SPDX-License-Identifier: Apache-2.0
//
// Resolves stream cuts against a stream's history. Each function reads the record of every epoch between the oldest and
// the newest requested segment.
// Thread rule: that of the store. Lifetime: the store outlives the calls.
#pragma once

#include <cstdint>
#include <memory>
#include <vector>

#include "controller/store/stream_store.h"
#include "controller/stream/cut.h"

namespace millrace::controller::store {

using SharedStream = std::shared_ptr<const StoredStream>;

// The newest epoch that clients may know: the current one, or the one that a running scale has announced.
std::int32_t newest_announced_epoch(const records::StreamRecord& record);

// The segments that the epoch created. kCorrupt: a record refers to an epoch that does not exist yet.
Task<Result<std::vector<stream::Segment>>> created_in_epoch(StreamStore& store, StreamName name, SharedStream stream,
                                                            std::int32_t epoch);

// kInvalidArgument: the cut names unknown segments, or no reader could reach it.
Task<Result<stream::Cut>> find_cut(StreamStore& store, StreamName name, SharedStream stream,
                                   records::StreamCutRecord cut);

// Resolves a cut from the stream's own record: the current head or an earlier one. An empty cut means the start of
// epoch 0. Errors: kCorrupt.
Task<Result<stream::Cut>> accepted_cut(StreamStore& store, StreamName name, SharedStream stream,
                                       records::StreamCutRecord cut);

}  // namespace millrace::controller::store
