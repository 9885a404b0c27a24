// SPDX-License-Identifier: Apache-2.0
//
// Checks that a saved position is still valid. The stream may have been deleted and recreated, or the server restored
// from a backup.
// Thread rule: executor-confined.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "client/client_core.h"
#include "common/base/bytes.h"
#include "common/wire/messages.h"
#include "millrace/event_reader.h"

namespace millrace::client {

enum class Standing : std::uint8_t {
    kFits,           // valid, though perhaps truncated
    kEarlierStream,  // from a deleted stream of the same name, so it precedes all events
};

// Errors begin with `what`. kNotFound: no such stream. kFailedPrecondition: the position does not fit its history, lies
// beyond a segment's end or inside an event, or names a segment that the stream never had.
// The check for an event boundary is exact only near the start of a segment. Further in, it accepts any position
// followed by bytes that look like whole events; see event_begins_at().
Task<Result<Standing>> find_saved_position(ClientCore& client, std::string what, Position position);

// Whether a segment that a truncation has deleted is known to have ended at `offset`, so that a reader at that place
// has missed nothing.
Task<Result<bool>> ended_at(ClientCore& client, StreamName stream, SegmentId segment, std::int64_t offset);

// Checks only that the segment reaches `offset`. A running reader needs no more.
Result<void> check_end(std::string_view what, const wire::StreamSegmentInfo& info, std::int64_t offset);

// Skips whole events in `bytes`, which start at offset `at` of a segment that ends at `end`. Returns the offset of the
// first event that starts at or after `stop`, or whose header is not fully in `bytes`. Returns nothing if the bytes are
// not events.
std::optional<std::int64_t> pass_events(ByteView bytes, std::int64_t at, std::int64_t stop, std::int64_t end);

}  // namespace millrace::client
