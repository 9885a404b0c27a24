// SPDX-License-Identifier: Apache-2.0
//
// A standalone server on the simulator's disk and network, but on a real thread with the real clock. The disk and the
// network last as long as the machine; the server's parts last from start() to stop().
// Thread rule: its own thread, except for the constructor, the destructor, executor(), run() and the time.
// Lifetime: stop() must have completed before destruction.
#pragma once

#include <atomic>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "client/bridge/library_thread.h"
#include "common/runtime/permits.h"
#include "common/sim/rpc/sim_rpc.h"
#include "server/frontend/local_calls.h"

namespace millrace::in_memory {

inline constexpr const char* kServerHost = "in-memory";
inline constexpr std::uint16_t kControllerPort = 9090;

// A real clock whose time of day is ahead by `shift`. Any thread.
class ShiftedClock final : public Clock {
public:
    ShiftedClock(Clock& real, const std::atomic<std::chrono::milliseconds>& shift) : real_{real}, shift_{shift} {}

    MonotonicTime now() const override { return real_.now(); }
    WallTime wall_now() const override { return real_.wall_now() + shift_.load(); }
    std::chrono::milliseconds uptime() const override { return real_.uptime(); }
    std::string boot_id() const override { return real_.boot_id(); }
    TimerId schedule(MonotonicTime when, Executor executor, UniqueFunction<void()> fire) override {
        return real_.schedule(when, std::move(executor), std::move(fire));
    }
    void cancel(TimerId timer) override { real_.cancel(timer); }

    Runtime in_place_of(const Runtime& real) {
        return {real.executor, *this, real.disk, real.network, real.random, real.blocking, real.remote_disk};
    }

private:
    Clock& real_;
    const std::atomic<std::chrono::milliseconds>& shift_;
};

class Machine {
public:
    // One process's ends of the network.
    struct Host {
        Host(sim::NetworkFabric& fabric, const Runtime& runtime, const std::string& name)
            : network{fabric.attach(name, runtime.clock)},
              messages{fabric.attach_messages(name)},
              rpc{runtime, name, *messages, runtime.random} {}

        std::unique_ptr<sim::NetworkSession> network;
        std::unique_ptr<sim::MessageSession> messages;
        sim::SimRpc rpc;
        std::optional<Error> failure;  // of its calls and its new connections
    };

    explicit Machine(decltype(ClientOptions::log) log);
    ~Machine();

    const Executor& executor() const { return thread_.home().executor; }
    // Runs one step at a time on the machine's thread, and waits for it.
    Result<void> run(UniqueFunction<Task<Result<void>>()> step);

    std::atomic<std::chrono::milliseconds>& shift() { return shift_; }
    WallTime wall_now() const { return clock_.wall_now(); }

    Task<Result<void>> start();
    Task<void> stop();
    Task<Result<void>> move_containers();
    Task<Result<std::string>> call_controller(rpc::Request request) { return calls_.call(std::move(request)); }

    // A client with the name kServerHost meets no fault. The reference is valid until remove_client().
    Host& add_client(const std::string& name);
    void remove_client(const std::string& name) { clients_.erase(name); }
    void cut_connections();
    void isolate(const std::string& client) { fabric_.partition(client, kServerHost); }
    void fail_calls(const std::optional<Error>& error);
    void heal();

private:
    struct Process;

    Task<Result<void>> start_parts(Process& process);
    Task<Result<void>> wait_for_containers(bool are_serving);

    sim::Trace trace_;  // the thread's timers use it until they are destroyed
    client::LibraryThread thread_;
    std::atomic<std::chrono::milliseconds> shift_{};
    ShiftedClock clock_{thread_.runtime().clock, shift_};
    const Runtime real_ = clock_.in_place_of(thread_.runtime());
    sim::SimDisk disk_;
    sim::NetworkFabric fabric_;
    server::rest::LocalCalls calls_;
    std::map<std::string, Host> clients_;
    std::optional<Error> failure_;
    Permits steps_{1};
    Signal container_changed_;
    std::unique_ptr<Process> process_;
};

}  // namespace millrace::in_memory
