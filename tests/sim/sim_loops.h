// SPDX-License-Identifier: Apache-2.0
//
// Further event loops for one simulated process. Like a thread, each loop takes a while to wake up, and sometimes it
// stalls. It always runs its work in order, and it stops while the process is paused.
// Thread rule: the world's thread. Lifetime: outlives the users of its loops.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>

#include "common/runtime/other_loops.h"
#include "common/sim/world.h"

namespace millrace::sim {

class SimLoop {
public:
    SimLoop(Clock& clock, Executor process, std::uint64_t seed);

    Executor executor() const;
    // Work that becomes ready while the loop is frozen runs in order after the thaw.
    void freeze();
    void thaw();

private:
    struct State;
    class Door;
    std::shared_ptr<State> state_;
};

class SimLoops {
public:
    // The loops use the hardware of `main`. Every connection goes to one of them, unless the main loop has the fewest.
    SimLoops(World& world, const Runtime& main, std::size_t others, std::uint64_t seed);

    loops::OtherLoops& loops() { return loops_; }
    // Freezes and thaws the loop, which counts from 1. The journal's loop follows the others.
    SimLoop& executor_of(std::size_t loop) { return executors_[loop - 1]; }

private:
    std::deque<SimLoop> executors_;
    std::deque<SeededRandom> randoms_;
    loops::OtherLoops loops_;
};

}  // namespace millrace::sim
