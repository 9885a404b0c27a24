// SPDX-License-Identifier: Apache-2.0
//
// Implements Runtime with Boost.Asio and the kernel: one shard (an event loop on one thread) with its clock, network
// and random numbers, plus threads for disk and other blocking calls. A process may have several: a server has one per
// shard, and each client has its own.
// Lifetime: destroy its streams, files and locks, and any Signals and Gates that wait on it, first.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "common/runtime/runtime.h"

namespace boost::asio {
class io_context;
}

namespace millrace {

class LoopWrites;

struct AsioRuntimeOptions {
    // Threads start on demand. The disk has its own pool, so other blocking calls never delay the journal. With three
    // threads, a sync can run beside a zero_fill and a long read.
    std::size_t disk_threads = 3;
    std::size_t blocking_threads = 2;
    // Threads for Runtime::remote_disk.
    std::size_t remote_disk_threads = 4;
    // The seed of Runtime::random. By default the kernel supplies one.
    std::optional<std::uint64_t> seed;
    // Servers pass tune_server_loop (server_loop.h).
    std::unique_ptr<LoopWrites> (*tune_loop)(boost::asio::io_context&) = nullptr;
};

class AsioRuntime {
public:
    explicit AsioRuntime(AsioRuntimeOptions options = {});
    AsioRuntime(const AsioRuntime&) = delete;
    AsioRuntime& operator=(const AsioRuntime&) = delete;
    // Stops the shard, joins its thread, lets blocking calls finish, and then destroys any suspended coroutines.
    ~AsioRuntime();

    // Any thread. Each part of the bundle has its own thread rule.
    Runtime bundle();
    Executor executor();

    // Runs the shard on the calling thread until stop().
    void run();
    // Runs `main` on the shard, on the calling thread; returns its result once it has ended.
    int run_main(UniqueFunction<Task<int>()> main);
    // Runs the shard on a thread of its own until stop(). `name` has at most 15 characters.
    void start_thread(std::string name);
    // Stops the shard permanently after the current handler. This abandons running work, so close it first. Any thread.
    void stop();
    // Waits for the thread of start_thread() to end. Do not call it on the shard.
    void join();

private:
    friend class TerminationSignals;
    struct Parts;
    std::unique_ptr<Parts> parts_;
};

// Catches SIGTERM and SIGINT while it exists. A process may have only one instance. Thread rule: the runtime's
// executor.
class TerminationSignals {
public:
    explicit TerminationSignals(AsioRuntime& runtime);
    ~TerminationSignals();

    // Returns the number of the next signal. After cancel(), current and later calls return nothing.
    Task<std::optional<int>> wait();
    void cancel();

private:
    struct Set;
    std::unique_ptr<Set> set_;
};

}  // namespace millrace
