// SPDX-License-Identifier: Apache-2.0
//
// Keeps a crowd of clients from holding up the rest of an event loop, such as its answers to other nodes.
#pragma once

#include "common/runtime/clock.h"
#include "common/runtime/executor.h"

namespace millrace {

// Returns an executor whose work runs on `loop`, in order, but only for some milliseconds in each of its turns.
// So the loop's other work may overtake it. A coroutine that starts there also resumes there. Any thread may post.
Executor in_time_slices(Executor loop, const Clock& clock);

}  // namespace millrace
