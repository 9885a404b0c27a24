// SPDX-License-Identifier: Apache-2.0
//
// The event loops that a server runs beside its main loop, and how it may use them (docs/internals/decisions/loops.md).
// Lifetime: the loops keep running until their user has closed.
#pragma once

#include <cstddef>
#include <functional>
#include <vector>

#include "common/runtime/runtime.h"

namespace millrace::loops {

struct OtherLoops {
    std::vector<Runtime> runtimes;
    // The main loop takes every new connection while it has fewer than this.
    std::size_t main_connections = 0;
    // Makes an idle stream of the main loop belong to `loop`. If this returns false, the stream stays where it is.
    std::function<bool(ByteStream& stream, const Executor& loop)> move;
};

}  // namespace millrace::loops
