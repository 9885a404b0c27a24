// SPDX-License-Identifier: Apache-2.0
//
// Validates an application's position without asking the server. Pure; any thread.
#pragma once

#include <string_view>

#include "millrace/event_reader.h"

namespace millrace::client {

// kInvalidArgument names `what` and gives the reason.
Result<void> check_position(std::string_view what, const Position& position, const StreamName& stream);

}  // namespace millrace::client
