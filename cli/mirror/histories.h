// SPDX-License-Identifier: Apache-2.0
//
// Keeps a copy's histories in step with those of its source (docs/formats/positions.md#copies).
// Thread rule: executor-confined. Lifetime: the sides outlive the call.
#pragma once

#include "cli/mirror/segment_copy.h"

namespace millrace::mirror {

// Call this before you append anything from a source that may have restarted. It does nothing if either side knows no
// histories. kFailedPrecondition: the copy has events that the source's history lacks.
Task<Result<void>> inherit_histories(Sides& sides, StreamName from, StreamName to);

}  // namespace millrace::mirror
