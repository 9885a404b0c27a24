// SPDX-License-Identifier: Apache-2.0
//
// The workers of state_bench.py. Each counts the events of a group in the scope `bench` by their first word, and prints
// its figures as JSON. The figure `sum` adds up the count that each event has left, so it shows any wrong state.
// A group named `expiry` or `timers` also has those. One named `join` or `sessions` writes its results to a topic.
#include <cstring>
#include <iostream>
#include <thread>

#include "client/access/connector.h"
#include "client/keyed/worker_core.h"
#include "common/base/text.h"
#include "common/runtime/asio/asio_runtime.h"
#include "millrace/client.h"
#include "tests/bench/bench.h"

namespace millrace::bench {
namespace {

using namespace std::chrono_literals;

constexpr long kCommitEvents = 100'000;
constexpr std::size_t kStateBytes = 16;
constexpr std::chrono::seconds kWindow{30};

struct Tally {
    long events = 0;
    long sum = 0;
};

// The records of these two jobs end with their time.
StateOptions timed_job(const std::string& group, Tally& tally) {
    const auto time = [](const Event& event) {
        return EventTime{parse_number<long>(as_text(event.payload).substr(event.payload.size() - 13)).value() * 1ms};
    };
    const auto ms = [](EventTime at) { return std::to_string(at.time_since_epoch().count()); };
    StateOptions options{.table = {"bench", group}, .outputs = {{"kafka", group + "-out"}}, .time = time};
    if (group == "join") {
        options.handle = [&tally, ms](const Event& event, KeyContext& key) {
            ++tally.events;
            const bool is_left = event.stream->stream == "join";
            const auto left = std::exchange(key.state, is_left ? std::optional{ms(key.now)} : std::nullopt);
            key.timer = is_left ? std::optional{key.now + kWindow + 1ms} : std::nullopt;
            return left && !is_left ? key.write(0, key.name, key.name + " " + *left + " " + ms(key.now)) : ok();
        };
        options.on_timer = [](KeyContext& key) {
            key.state.reset();
            return ok();
        };
        return options;
    }
    options.handle = [&tally](const Event&, KeyContext& key) {
        ++tally.events;
        key.state = std::to_string(std::stol(key.state.value_or("0")) + 1);
        key.timer = key.now + kWindow + 1ms;
        return ok();
    };
    options.on_timer = [ms](KeyContext& key) {
        return key.write(0, key.name,
                         key.name + " " + ms(key.now - kWindow - 1ms) + " " + *std::exchange(key.state, {}));
    };
    return options;
}

StateOptions counting(const std::string& group, Tally& tally) {
    if (group == "join" || group == "sessions") return timed_job(group, tally);
    const auto key = [](const Event& event) {
        const std::string_view line = as_text(event.payload);
        return std::string{line.substr(0, line.find(' '))};
    };
    const bool has_timers = group == "timers";
    const auto handle = [&tally, has_timers](const Event&, KeyContext& context) {
        if (has_timers) context.timer = context.now + 24h;
        if (!context.state) context.state.emplace(kStateBytes, '\0');
        long count = 0;
        std::memcpy(&count, context.state->data(), sizeof count);
        tally.sum += ++count;
        ++tally.events;
        std::memcpy(context.state->data(), &count, sizeof count);
        return ok();
    };
    StateOptions options{.table = {"bench", group}, .key = key, .handle = handle};
    if (has_timers) options.on_timer = [](KeyContext&) { return ok(); };
    if (group == "expiry") options.expire_after = 24h;
    return options;
}

void print_cost(double cpu_before, const Tally& tally) {
    std::cout << R"({"cpu": )" << cpu_seconds(::getpid()) - cpu_before << R"(, "sum": )" << tally.sum << "}\n";
}

Result<void> cost_without_state(const std::string& controller, const std::string& group, long events) {
    MR_TRY(const auto client, Client::create({.controller = controller}));
    MR_TRY(const auto reader, client->groups().join_with_bookmark({"bench", group}, {.store_interval = 1h}));
    const double before = cpu_seconds(::getpid());
    for (long read = 0; read < events;) {
        MR_TRY(const auto next, reader->next(1s));
        const bool is_last = next.outcome == GroupReader::Outcome::kEvent && ++read % kCommitEvents == 0;
        if (is_last || next.outcome == GroupReader::Outcome::kCommitDue) MR_TRY_VOID(reader->commit_with({}));
    }
    print_cost(before, {});
    return reader->close();
}

// A StateWorker commits by the clock, so its cost would depend on the machine's load. This takes the same steps, and
// commits by the number of events.
Result<void> cost_with_state(client::ClientCore& core, const std::string& group, long events, std::size_t memory) {
    using client::keyed::WorkerCore;
    Tally tally;
    StateOptions options = counting(group, tally);
    options.memory_bytes = memory;
    options.commit_interval = 1h;
    const auto join = [&] { return WorkerCore::join(core, {"bench", group}, options); };
    MR_TRY(const auto worker, client::block_on<std::shared_ptr<WorkerCore>>(core.home, join));
    const auto run = [&](auto step) { return client::block_on<void>(core.home, [&] { return (*worker.*step)(); }); };
    const double before = cpu_seconds(::getpid());
    for (long committed = 0; committed < events;) {
        const bool has_work = worker->gather().value() == StateWorker::Outcome::kWorked;
        if (!has_work) worker->doorbell().wait(1s);
        if (worker->has_moves() || worker->is_scan_due()) {
            run(worker->has_moves() ? &WorkerCore::move_ranges : &WorkerCore::scan).value();
            continue;
        }
        if (!has_work) continue;
        if (worker->lacks_rows()) run(&WorkerCore::load).value();
        worker->handle().value();
        if (!worker->is_commit_due() && tally.events < std::min(committed + kCommitEvents, events)) continue;
        run(&WorkerCore::commit).value();
        committed = tally.events;
    }
    print_cost(before, tally);
    return run(&WorkerCore::leave);
}

Result<void> cost_with_state(const std::string& controller, const std::string& group, long events, std::size_t memory) {
    AsioRuntime runtime{AsioRuntimeOptions{.disk_threads = 1, .blocking_threads = 1, .seed = std::nullopt}};
    runtime.start_thread("millrace-client");
    // No thread is the home, because no callback makes a call that waits.
    const client::Home home{runtime.executor(), {}};
    const ClientOptions options{.controller = controller};
    const auto open = [&] { return client::Connector::open(runtime.bundle(), options); };
    const auto connector = client::block_on<std::unique_ptr<client::Connector>>(home, open).value();
    client::ClientCore core{connector->runtime(), home, connector->rpc(), connector->controllers(), {60s, {}}};
    Result<void> done = cost_with_state(core, group, events, memory);
    (void)client::block_on<void>(home, [&]() -> Task<Result<void>> {
        co_await core.close();
        co_return ok();
    });
    runtime.stop();
    runtime.join();
    return done;
}

// Has the default options. It prints when all is committed, and then stays in the group.
Result<void> count(const std::string& controller, const std::string& group, long events) {
    const auto began = SteadyClock::now();
    MR_TRY(const auto client, Client::create({.controller = controller}));
    Tally tally;
    MR_TRY(const auto worker, client->groups().join_with_state({"bench", group}, counting(group, tally)));
    while (tally.events < events / 2) MR_TRY_VOID(worker->process(1s));
    const auto [half, left] = std::pair{SteadyClock::now(), events - tally.events};
    while (tally.events < events) MR_TRY_VOID(worker->process(1s));
    const auto ended = SteadyClock::now();
    while (client->groups().describe({"bench", group}).value().unread_bytes > 0) MR_TRY_VOID(worker->process(100ms));
    std::cout << R"({"seconds": )" << seconds_between(began, ended) << R"(, "rate": )"
              << static_cast<double>(left) / seconds_between(half, ended) << R"(, "sum": )" << tally.sum << "}"
              << std::endl;
    for (;;) MR_TRY_VOID(worker->process(1s));
}

// One of several workers. It prints its progress at its first event and then every 100 ms, and never ends.
Result<void> share(const std::string& controller, const std::string& group, std::chrono::microseconds delay) {
    MR_TRY(const auto client, Client::create({.controller = controller}));
    Tally tally;
    StateOptions options = counting(group, tally);
    if (delay > 0us) {
        options.handle = [delay, count = options.handle](const Event& event, KeyContext& context) {
            std::this_thread::sleep_for(delay);
            return count(event, context);
        };
    }
    MR_TRY(const auto worker, client->groups().join_with_state({"bench", group}, options));
    SteadyClock::time_point printed_at;
    for (long printed = 0;;) {
        MR_TRY_VOID(worker->process(100ms));
        if (tally.events == printed || SteadyClock::now() < printed_at + 100ms) continue;
        printed = tally.events;
        printed_at = SteadyClock::now();
        std::cout << R"({"at": )" << std::fixed << seconds_between({}, printed_at) << R"(, "events": )" << printed
                  << "}" << std::endl;
    }
}

Result<void> run_mode(const std::vector<std::string>& words) {
    const auto number = [&](std::size_t at) { return std::strtol(words[at].c_str(), nullptr, 10); };
    if (words.size() == 4 && words[0] == "read") return cost_without_state(words[1], words[2], number(3));
    if (words.size() == 4 && words[0] == "count") return count(words[1], words[2], number(3));
    if (words.size() == 4 && words[0] == "share") return share(words[1], words[2], number(3) * 1us);
    if (words.size() == 5 && words[0] == "cost")
        return cost_with_state(words[1], words[2], number(3), static_cast<std::size_t>(number(4)));
    return Error{ErrorCode::kInvalidArgument,
                 "usage: millrace_state_bench read|count|cost HOST:PORT GROUP EVENTS [MEMORY_BYTES of cost], or share "
                 "HOST:PORT GROUP DELAY_US"};
}

}  // namespace
}  // namespace millrace::bench

int main(int count, char** arguments) {
    const auto done = millrace::bench::run_mode({arguments + 1, arguments + count});
    if (!done) std::cerr << done.error().to_string() << '\n';
    return done ? 0 : 1;
}
