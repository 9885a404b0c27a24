// SPDX-License-Identifier: Apache-2.0
//
// Finds the last events of a stream, for `millrace read --last`. Blocks.
#pragma once

#include <cstdint>

#include "millrace/client.h"

namespace millrace::cli {

// Returns the position that has exactly `count` events up to `end`, or the head if the stream has fewer. These are the
// newest events, as far as the time index tells: within one of its steps, segments share no order.
Result<Position> position_before(Client& client, const Position& end, std::uint64_t count);

}  // namespace millrace::cli
