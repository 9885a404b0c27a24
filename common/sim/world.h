// SPDX-License-Identifier: Apache-2.0
//
// Simulates a whole cluster in one thread, with one random generator, virtual time, and fake disks and networks. The
// same seed always produces the same events (see digest()). Time stands still while anything is ready to run, then
// jumps to the next timer.
//
//     sim::World world{seed};
//     sim::Node& node = world.add_node("a");
//     auto journal = world.run([runtime = node.runtime()] { return Journal::open(runtime, {...}); });
//     node.crash();  // power cut; node.runtime() now belongs to the next boot
//
// A process that dies in a simulation is not unwound by force. Instead, its disk and network go dead at that instant:
// every call fails with kClosed, and nothing it does has any outside effect. Its objects are then closed normally, so
// close() must also complete on dead hardware.
// Thread rule: one thread. Lifetime: outlives every object that holds one of its Runtimes.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <type_traits>
#include <vector>

#include "common/runtime/runtime.h"
#include "common/sim/node.h"
#include "common/sim/sim_clock.h"
#include "common/sim/sim_network.h"
#include "common/sim/trace.h"
#include "common/sim/world_hook.h"

namespace millrace::sim {

class World {
public:
    explicit World(std::uint64_t seed);
    World(const World&) = delete;
    World& operator=(const World&) = delete;
    // Shuts down the hardware of running tasks, and gives them a last chance to end.
    ~World();

    std::uint64_t seed() const { return seed_; }
    // The generator for the test's own decisions. The fakes have separate generators.
    Random& random() { return random_; }
    std::uint64_t fork_seed() { return random_.next(); }
    Executor executor() const;
    SimClock& clock() { return clock_; }
    MonotonicTime now() const { return clock_.now(); }
    NetworkFabric& network() { return fabric_; }

    // `name` is the node's host name. The reference lives as long as the world.
    Node& add_node(std::string name, DiskOptions disk = {});

    // `name` identifies the task in blocked_tasks().
    void spawn(UniqueFunction<Task<void>()> start, std::string name = {});
    // Like spawn(), but the task stops while the node is paused.
    void spawn_on(Node& node, UniqueFunction<Task<void>()> start, std::string name = {});
    // Lists the named tasks that are still running, oldest first, for the message of a test that timed out.
    std::string blocked_tasks() const;
    // Runs `work` at now + `delay`.
    void after(std::chrono::nanoseconds delay, UniqueFunction<void()> work);

    // Runs until `done()` returns true, checking it after every step, for at most `limit` of virtual time. Returns
    // false if the limit is reached first, or if nothing more can happen.
    bool run_until(UniqueFunction<bool()> done, std::chrono::nanoseconds limit);
    void run_for(std::chrono::nanoseconds duration);

    // Runs one coroutine to its end and returns its value. If it exceeds the limit, the test process aborts and prints
    // the seed, because an unfinished coroutine cannot be destroyed.
    template <class F, class Awaitable = std::invoke_result_t<F&>, class T = typename Awaitable::value_type>
    T run(F start, std::chrono::nanoseconds limit = std::chrono::hours{24}) {
        bool ended = false;
        if constexpr (std::is_void_v<T>) {
            spawn([&ended, start = std::move(start)]() mutable -> Task<void> {
                co_await start();
                ended = true;
            });
            run_until_ended(ended, limit);
        } else {
            std::optional<T> value;
            spawn([&ended, &value, start = std::move(start)]() mutable -> Task<void> {
                value.emplace(co_await start());
                ended = true;
            });
            run_until_ended(ended, limit);
            return std::move(*value);
        }
    }

    // Enables the rare branches (MR_RARE) that this seed selects.
    void enable_rare() { hook_.enable_rare(); }
    // Ends all faults: resumes and powers nodes, opens network paths, frees disk space and zeroes the fault rates.
    // Existing damage remains.
    void heal();

    void note(std::string_view what, std::string_view on, std::uint64_t a = 0, std::uint64_t b = 0) {
        trace_.note(now(), what, on, a, b);
    }
    std::uint64_t digest() const { return trace_.digest(); }
    std::uint64_t events() const { return trace_.events(); }

private:
    void run_until_ended(const bool& ended, std::chrono::nanoseconds limit) {
        if (!run_until([&ended] { return ended; }, limit)) stuck();
    }
    void spawn_named(const Executor& executor, UniqueFunction<Task<void>()> start, std::string name);
    [[noreturn]] void stuck() const;

    std::uint64_t seed_;
    SeededRandom random_;
    Trace trace_;
    // Destroyed after the members below, because the coroutines that they drop unwind on it.
    std::unique_ptr<RunQueue> queue_;
    SimClock clock_{trace_};
    WorldHook hook_{seed_, clock_, trace_};
    NetworkFabric fabric_;
    std::map<std::uint64_t, std::string> named_tasks_;
    std::uint64_t last_task_ = 0;
    std::vector<std::unique_ptr<Node>> nodes_;
};

}  // namespace millrace::sim
