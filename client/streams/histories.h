// SPDX-License-Identifier: Apache-2.0
//
// Asks for a stream's histories, and checks a position against them (docs/formats/positions.md).
// Thread rule: executor-confined. Lifetime: the controller client outlives every call.
#pragma once

#include <optional>
#include <string_view>

#include "client/control/controller_client.h"
#include "millrace/event_reader.h"
#include "proto/records/histories.pb.h"

namespace millrace::client {

// A server that knows no histories gives the id 0. kNotFound: no such stream.
// Ask before you find the offsets of a new position, because a newer id would vouch for offsets that it never had.
Task<Result<records::Histories>> fetch_histories(ControllerClient& controller, StreamName stream,
                                                 std::optional<CallTimeouts> timeouts = {});

// The lengths of the stream's newest segments when the history ended. Empty while a copy follows that history.
std::map<SegmentId, std::int64_t> end_of(const records::EndedHistory& history);

// kFailedPrecondition begins with `what`: the history is unknown, or has ended before the position.
Result<void> check_history(std::string_view what, const records::Histories& histories, const Position& position);

}  // namespace millrace::client
