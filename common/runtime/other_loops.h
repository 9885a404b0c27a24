// SPDX-License-Identifier: Apache-2.0
//
// The event loops that a server runs beside its main loop, and how it may use them (docs/internals/decisions/loops.md).
// Lifetime: the loops keep running until their user has closed.
#pragma once

#include <cstddef>
#include <functional>
#include <optional>
#include <vector>

#include "common/runtime/runtime.h"

namespace millrace::loops {

struct JournalLoop {
    Runtime runtime;
    // Runs `look` at once on the calling thread, while the loop does no work. The default suits a single thread.
    std::function<void(const std::function<void()>& look)> while_paused = [](const auto& look) { look(); };
};

struct OtherLoops {
    std::vector<Runtime> runtimes;
    // The main loop takes every new connection while it has fewer than this.
    std::size_t main_connections = 0;
    // Makes an idle stream of the main loop belong to `loop`. If this returns false, the stream stays where it is.
    std::function<bool(ByteStream& stream, const Executor& loop)> move;
    // Whether the calling loop runs on the main thread just now. Any thread.
    std::function<bool()> shares_main_thread{};
    // One more loop, for nothing but the journal of a node's bookie.
    std::optional<JournalLoop> journal{};
};

}  // namespace millrace::loops
