// SPDX-License-Identifier: Apache-2.0
//
// Carries out `stream truncate`, so that it never takes more than its user means.
#pragma once

#include "cli/commands/confirmation.h"
#include "cli/input/stream_place.h"

namespace millrace::cli {

// Returns an exit code, or else sets the stream's new head.
std::optional<int> truncate_at(const CommandLine& line, const StreamName& name, Client& client, StreamPlace place,
                               const Confirmation& confirmation, Position& head);

}  // namespace millrace::cli
