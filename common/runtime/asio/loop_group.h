// SPDX-License-Identifier: Apache-2.0
//
// The event loops that a server runs beside its main loop. Each has its own thread, but waking a thread takes longer
// than a small request. So while the main thread has time to spare, it also runs the work of the other loops. Either
// way, a loop runs one piece of work at a time, in order. See docs/internals/decisions/loops.md.
// Thread rule: construct and destroy the group on the thread that runs `main`, outside the work of its loops.
// Lifetime: destroy everything that uses the loops first.
#pragma once

#include <cstddef>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "common/runtime/runtime.h"

namespace millrace {

class AsioRuntime;

class LoopGroup {
public:
    // The loops use their own threads while all loops together need more than `shared_load` of one core, or while
    // the main thread keeps them waiting. With 0 they always do.
    LoopGroup(Executor main, double shared_load);
    LoopGroup(const LoopGroup&) = delete;
    LoopGroup& operator=(const LoopGroup&) = delete;
    // Stops the loops, and drops the work that they have not run.
    ~LoopGroup();

    // Starts one more loop. Throws if the system has no thread or file descriptor left.
    Runtime add(std::string thread_name = "");
    // Runs `look` on the calling thread between two turns of a group's loop, so it may use that loop's state. It blocks
    // until the running turn ends. Any thread, but not from the work of that loop or of one that it pauses.
    static void while_paused(const Executor& loop, const std::function<void()>& look);

private:
    class Load;
    class Queue;
    class QueueExecutor;

    const Executor main_;
    const std::shared_ptr<Load> load_;
    std::vector<std::shared_ptr<Queue>> queues_;
    std::vector<std::unique_ptr<AsioRuntime>> runtimes_;
};

}  // namespace millrace
