// SPDX-License-Identifier: Apache-2.0
//
// Carries out `stream truncate`, so that it never takes more than its user means.
#pragma once

#include "cli/input/stream_place.h"

namespace millrace::cli {

// Returns the new head.
Result<Position> truncate_at(const CommandLine& line, const StreamName& name, StreamManager& streams,
                             StreamPlace place);

}  // namespace millrace::cli
