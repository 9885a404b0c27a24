// SPDX-License-Identifier: Apache-2.0
//
// Finds the deletions that a topic's head cannot express (docs/internals/decisions/topic-cuts.md).
// Thread rule: the client's executor.
#pragma once

#include <cstdint>
#include <map>

#include "client/client_core.h"
#include "millrace/event_reader.h"

namespace millrace::client {

// Returns the first position of each segment that has lost more than the head says. It omits distant descendants,
// and stops at an error. That is safe, because a reader reports a truncation in a segment that the result lacks.
Task<std::map<SegmentId, std::int64_t>> find_starts_beyond(ClientCore& client, Position head);

}  // namespace millrace::client
