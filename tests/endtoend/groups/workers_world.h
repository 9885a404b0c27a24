// SPDX-License-Identifier: Apache-2.0
//
// Producers and workers on a simulated cluster, and the oracle for their states and their output. With
// MILLRACE_WORKERS_TRACE=1 it prints what it does, among the log lines of all processes; 2 adds those for debugging.
// Thread rule: the world's thread.
#pragma once

#include "client/keyed/worker_core.h"
#include "client/table/table_core.h"
#include "client/writer/topic_check.h"
#include "proto/records/workers.pb.h"
#include "tests/endtoend/groups/group_world.h"

namespace millrace::testing {

inline const TableName kStates{"s", "states"};
inline const StreamName kResults{"s", "results"};

// No simulated time passes within a step, so a handler notes its time here, and the worker sleeps for it afterwards.
class BusyClock final : public Clock {
public:
    explicit BusyClock(Clock& inner) : inner_{inner} {}

    MonotonicTime now() const override { return inner_.now() + spent; }
    WallTime wall_now() const override { return inner_.wall_now(); }
    std::chrono::milliseconds uptime() const override { return inner_.uptime(); }
    std::string boot_id() const override { return inner_.boot_id(); }
    TimerId schedule(MonotonicTime when, Executor executor, UniqueFunction<void()> fire) override {
        return inner_.schedule(when, std::move(executor), std::move(fire));
    }
    void cancel(TimerId timer) override { inner_.cancel(timer); }

    std::chrono::nanoseconds spent{};

private:
    Clock& inner_;
};

struct WorkerApp {
    enum class Step : std::uint8_t { kJoining, kMoving, kCommitting, kLeaving, kOther };

    WorkerApp(sim::World& world, SimServers& servers, const std::string& host);
    bool is_running() const { return !killed && !wants_to_leave && !gone && !node.paused(); }

    sim::Node& node;
    // These begin as those of the servers.
    const std::shared_ptr<sim::RpcFaults> rpc_faults;
    const std::shared_ptr<ReplyFaults> reply_faults;
    BusyClock clock{node.runtime().clock};
    NetworkWithReplyFaults network;
    sim::SimRpc rpc;
    client::ClientCore core;
    Signal wake{};

    std::chrono::nanoseconds work{};  // the handler's time for each event
    Step step = Step::kJoining;
    std::size_t handled = 0;
    int truncations = 0;
    bool is_stuck = false;  // its program takes no step, but its client runs
    bool wants_to_leave = false;
    bool killed = false;
    bool at_end = false;
    bool gone = false;
    std::optional<Error> error{};
};

enum class Producer : std::uint8_t {
    kByKey,
    kByOtherKey,  // a stale producer, another hash, or a `key` from the payload
    kAtRandom,    // no routing key, and hence no order
    kOfSecondStream,
    kTimer,  // only in the output
};

struct WorkersSetup {
    std::uint64_t seed = 1;
    bool on_nodes = false;  // with three controllers
    bool is_topic = false;  // needs nodes
    int segments = 2;
    bool has_second_input = false;
    bool has_table = true;
    bool has_output = true;  // without it, all events of a key must have one producer
    // These two need the table and the output.
    bool has_timers = false;
    std::chrono::milliseconds expire_after{};
};

class WorkersWorld : public GroupWorld {
public:
    explicit WorkersWorld(WorkersSetup setup = {});
    ~WorkersWorld();

    // ---- Producers ----

    static std::vector<std::string> plain_keys(int count);
    // Some would share a row with each other, with a plain key, or with the workers' own rows.
    static std::vector<std::string> unusual_keys();
    // Writes `rounds` events for each key, and waits until they are stored.
    Task<Result<void>> produce(std::vector<std::string> keys, Producer producer = Producer::kByKey, int rounds = 1);
    std::int64_t wall() { return world.clock().wall_now().time_since_epoch().count(); }
    // The time for an event that is written now.
    std::function<std::int64_t()> stamp = [this] { return wall(); };

    // ---- Workers ----

    // A state that depends on the order of the key's events, and is sometimes removed.
    StateOptions options() const;
    WorkerApp& start_worker(StateOptions options);
    WorkerApp& start_worker() { return start_worker(options()); }
    // A worker as version 0.7 stored its commits. It handles `events`, and freezes after `steps` of their commit: the
    // staging, the bookmark's move, and then one slot each. REQUIRES: the group is new.
    WorkerApp& start_old_worker(std::size_t events, int steps);
    void kill(WorkerApp& app);
    void ask_to_leave(WorkerApp& app);
    void leave(WorkerApp& app);
    void unstick(WorkerApp& app);
    // Waits for the worker's end.
    std::string error_of(const WorkerApp& app);
    // Returns after this share of the worker's next step of that kind, or false if it takes none soon.
    bool run_into(const WorkerApp& app, WorkerApp::Step step, int percent);

    // ---- The oracle ----

    // Seals the inputs, and lets the running workers, or a new one, finish them. Returns what check() does.
    std::string finish_and_check();
    // Returns an empty string if the table and the output are those of one plain pass over all events, in an order that
    // keeps those of each producer and key. With timers or a second input, it is also that of time, except for events
    // that were stored late.
    std::string check();
    // The handler is not to get the producer's last event of this key.
    void forget_last(const std::string& key, Producer producer = Producer::kByKey);
    void forget(const std::string& key) { produced_.erase(key); }
    // Expects only the events that kFirst still has after a restore, and returns their number.
    std::size_t recount();
    std::size_t outputs();
    // Counts the table's rows, except for slots.
    std::size_t stored_rows();
    std::optional<std::string> row_of(const std::string& key);
    records::WorkersReply ranges();
    std::string describe_ranges();
    void trace(const std::string& text) const;

    const WorkersSetup setup;
    GroupConfig config;
    std::list<WorkerApp> workers;
    std::map<std::string, int> erasures;  // how often each key's state may have vanished
    std::size_t most_memory = 0;

private:
    using Counts = std::map<Producer, int>;
    // The writing of all events with one time, by stamp().
    struct Write {
        std::int64_t overtaken = 0;  // the earliest time of those that were being written then
        std::int64_t stored = INT64_MAX;
        int unfinished = 0;
    };

    Task<Result<void>> write_events(std::vector<std::string> keys, Producer producer, int rounds, std::int64_t time);
    WorkerApp& start_program(std::function<Task<Result<void>>(WorkerApp&)> run);
    Task<Result<void>> run_worker(WorkerApp& app, StateOptions options);
    Task<Result<void>> drive(WorkerApp& app, client::keyed::WorkerCore& worker);
    Task<Result<void>> take_step(WorkerApp& app, WorkerApp::Step step, Task<Result<void>> task);
    Task<Result<void>> run_old_worker(WorkerApp& app, client::group::Member& member, std::size_t events, int steps);
    std::string check_key(const std::string& key, const Counts& counts, const std::vector<std::string>& output);

    std::map<std::string, Counts> produced_;  // by key
    std::map<std::int64_t, Write> writes_;
    std::int64_t stored_at_ = 0;  // the wall time at which the last write ended
    bool has_import_paused_ = false;
    TopicKeys first_routing_;
    std::map<WorkerApp::Step, std::chrono::nanoseconds> usual_times_;
    client::table::SendWindow window_;
    std::optional<client::table::Layout> layout_;  // until the next check
};

}  // namespace millrace::testing
