// SPDX-License-Identifier: Apache-2.0
//
// Carries out `stream truncate`, so that it takes neither more nor less than its user means.
#pragma once

#include "cli/input/stream_place.h"

namespace millrace::cli {

// Returns the new head. Unless `confirmed` is set, it asks before Kafka's consumers lose more than stream clients do.
Result<Position> truncate_at(const CommandLine& line, const StreamName& name, StreamManager& streams, StreamPlace place,
                             bool confirmed);

}  // namespace millrace::cli
