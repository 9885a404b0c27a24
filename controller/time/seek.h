// SPDX-License-Identifier: Apache-2.0
//
// Finds the place in a stream that belongs to a wall-clock time. The segment stores keep the index; the controller
// joins their answers into a cut. Thread rule: one executor. Lifetime: store and segments outlive the call.
#pragma once

#include <cstdint>

#include "controller/segments/segments.h"
#include "controller/store/cuts.h"

namespace millrace::controller::time {

// Returns a cut that precedes every remaining event stored at or after `time_ms`. The cut is never before the head.
Task<Result<stream::Cut>> cut_at(store::StreamStore& store, segments::Segments& segments, StreamName name,
                                 store::SharedStream stream, std::int64_t time_ms, Deadline deadline);

}  // namespace millrace::controller::time
