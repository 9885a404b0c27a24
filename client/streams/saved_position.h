// SPDX-License-Identifier: Apache-2.0
//
// Whether a position that was saved some time ago still is a place in its stream. The stream may have been deleted and
// made anew since, or its server may have come back from an older copy.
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
    kFits,           // also when it was truncated away
    kEarlierStream,  // of a deleted stream of the same name: everything there is came later
};

// Errors begin with `what`. kFailedPrecondition: the position is no place in the stream, because it lies beyond the end
// of a segment or inside an event, or names a segment that the stream never had. kNotFound: no such stream. A position
// inside an event is recognised for certain close behind the begin of a segment. Farther on it is taken for a place
// between events when what follows looks like whole events; see event_begins_at().
Task<Result<Standing>> find_saved_position(ClientCore& client, std::string what, Position position);

// The part of it that a running reader asks: whether the segment reaches to the next byte to read.
Result<void> check_end(std::string_view what, const wire::StreamSegmentInfo& info, std::int64_t offset);

// Passes over whole events from the begin of `bytes` on, which lie at `at` in a segment that ends at `end`. Returns
// where the first one begins that is at `stop` or beyond, or of which less than a header is here. Nothing: these are no
// events.
std::optional<std::int64_t> pass_events(ByteView bytes, std::int64_t at, std::int64_t stop, std::int64_t end);

}  // namespace millrace::client
