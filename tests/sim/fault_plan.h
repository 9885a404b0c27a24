// SPDX-License-Identifier: Apache-2.0
//
// Random faults. A plan says which kinds of fault a seed uses, and how often they strike. Turning some kinds off lets
// the others reach deeper states (swarm testing). An injector applies a plan to a world, and later heals it.
//
//     sim::FaultInjector faults{world, sim::FaultPlan::draw(world.random()), {{&a, stop_a, start_a}, ...}};
//     faults.start();
//     world.run_until(..., 20s);
//     faults.heal();          // everything runs, nothing fails any more
//     EXPECT_TRUE(world.run_until([&] { return progress(); }, 5min)) << world.blocked_tasks();
//
// Thread rule: the world's thread.
#pragma once

#include <functional>
#include <set>
#include <vector>

#include "common/sim/world.h"

namespace millrace::sim {

enum class Fault : std::uint8_t {
    kKill,            // the process restarts a while later
    kPowerCut,        // the machine restarts at once, or stays off for a while
    kPause,           //
    kPartition,       // blocks both directions between two nodes for a while
    kOneWay,          // like kPartition, but in one direction only
    kClog,            // one direction stalls
    kSlowWay,         // one direction has high latency
    kDelaySpikes,     // individual pieces of data are delayed
    kCut,             // connections between two nodes break
    kSilence,         // connections die silently
    kBadConnects,     // connects are refused or never answered
    kMessages,        // messages are dropped, duplicated or reordered
    kDiskSlow,        // all disk calls are slow for a while
    kDiskStall,       // the whole disk or single calls stall for seconds
    kDiskFull,        // the disk is full for a while
    kDiskErrors,      // a write, sync or read fails with kIo
    kDiskCorruption,  // a crash corrupts unsynced data
    kClockDrift,      // the clock drifts, starting at the next boot
    kClockJump,       // only the wall clock jumps
};
inline constexpr std::size_t kFaultCount = 19;

struct FaultPlan {
    std::set<Fault> kinds;
    // The pause between two faults.
    std::chrono::milliseconds pause_min{5};
    std::chrono::milliseconds pause_max{500};
    // The maximum duration of a temporary fault.
    std::chrono::milliseconds lasts_max{3000};

    bool has(Fault fault) const { return kinds.contains(fault); }
    // One seed in 16 gets no faults, and one in 16 gets all. The others get each kind with probability 1/2.
    static FaultPlan draw(Random& random);
    static FaultPlan only(std::set<Fault> kinds);
};

// A node with hooks that stop and start its process. `stop` must kill or crash the node as requested, and release the
// dead process's objects. `start` starts a new process. In between, the machine runs nothing.
struct FaultTarget {
    Node* node = nullptr;
    std::function<void(Death)> stop;
    std::function<void()> start;
};

class FaultInjector {
public:
    // Network faults affect all `nodes`; only those with hooks are killed. The world must outlive the injector.
    FaultInjector(World& world, FaultPlan plan, std::vector<FaultTarget> nodes);
    FaultInjector(const FaultInjector&) = delete;
    FaultInjector& operator=(const FaultInjector&) = delete;
    ~FaultInjector();

    void start();
    // Ends all faults, restarts stopped nodes, and injects no more.
    void heal();
    std::uint64_t strikes() const;

private:
    struct State;
    std::shared_ptr<State> state_;
};

}  // namespace millrace::sim
