// SPDX-License-Identifier: Apache-2.0
//
// One machine of a simulation: a disk that survives, and one process at a time. A process that died
// keeps its Runtime (dead) until the world ends, because its objects still hold it.
// Thread rule: the world's thread.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "common/runtime/runtime.h"
#include "common/sim/node_clock.h"
#include "common/sim/sim_clock.h"
#include "common/sim/sim_disk.h"
#include "common/sim/sim_network.h"

namespace millrace::sim {

class RunQueue;

class Node {
public:
    struct Seams {
        RunQueue& queue;
        SimClock& clock;
        Trace& trace;
        NetworkFabric& fabric;
        std::uint64_t seed;
    };

    Node(Seams seams, std::string name, DiskOptions disk);
    ~Node();

    const std::string& name() const { return name_; }
    SimDisk& disk() { return disk_; }
    // The current process's runtime. Its executor stops while the node is paused.
    Runtime runtime();
    MessageSession& messages();
    // The number of processes started so far, including the current one.
    std::size_t boots() const { return processes_.size(); }

    // Cuts the power: the process dies, and the disk keeps the synced data plus a random part of the rest. The next
    // process starts at once.
    void crash();
    // Simulates kill -9: the process dies, but the page cache survives. A later crash() may still lose it.
    void kill();
    // Cuts the power until power_on(). Meanwhile the machine does not even refuse connections.
    void power_off();
    void power_on();
    bool powered() const { return powered_; }

    // Freezes the process while time goes on, as in a stopped container or a frozen virtual machine. Its timers and
    // answers all arrive at once after resume(). Bytes still arrive in its buffers.
    void pause();
    void resume();
    bool paused() const;

    // Sets the speed of later processes' monotonic clocks; 1 is true time. Their deadlines use runtime().clock, not the
    // world's clock.
    void set_clock_rate(double rate) { clock_rate_ = rate; }
    // Shifts the wall clock by `by`.
    void jump_wall_clock(std::chrono::milliseconds by);
    // Simulates a machine suspend. Only the wall clock and the uptime advance by `lasted`.
    void suspend(std::chrono::milliseconds lasted);

private:
    struct Process;
    void start_machine();
    void start_process();
    void end_process(Death death);

    Seams seams_;
    std::string name_;
    SeededRandom random_;
    SimDisk disk_;
    std::shared_ptr<MachineTime> time_ = std::make_shared<MachineTime>();
    double clock_rate_ = 1.0;
    bool powered_ = true;
    std::vector<std::unique_ptr<Process>> processes_;  // the last one is the current process
};

}  // namespace millrace::sim
