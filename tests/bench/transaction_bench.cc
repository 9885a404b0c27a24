// SPDX-License-Identifier: Apache-2.0
//
// The load generator of transaction_bench.py. Like pgbench, it runs loops of begin, write and commit on one client
// thread. Prints one line of JSON. The rate includes the wait until the last commits are visible.
#include <cstdio>

#include "client/control/controller_list.h"
#include "client/transaction/transaction_core.h"
#include "common/rpc/grpc/grpc_rpc.h"
#include "common/runtime/asio/asio_runtime.h"
#include "tests/bench/bench.h"

namespace millrace::bench {
namespace {

struct TransactionLoad {
    int events;
    int in_flight;
    double seconds;
    std::vector<double> commit_seconds{};
    std::vector<double> whole_seconds{};

    Task<void> loop(std::shared_ptr<client::TransactionalWriterCore> writer, SteadyClock::time_point start) {
        const std::string payload(100, 'x');
        std::shared_ptr<client::TransactionCore> transaction;
        do {
            const auto began = SteadyClock::now();
            transaction = (co_await writer->begin()).value();
            for (int i = 0; i < events; ++i) transaction->events()->write(std::nullopt, payload, {}).value();
            (co_await transaction->flush()).value();
            const auto flushed = SteadyClock::now();
            (co_await transaction->commit()).value();
            commit_seconds.push_back(seconds_between(flushed, SteadyClock::now()));
            whole_seconds.push_back(seconds_between(began, SteadyClock::now()));
            co_await transaction->close();
        } while (seconds_between(start, SteadyClock::now()) < seconds);
        (co_await transaction->wait_until_visible(MonotonicTime::max())).value();
    }

    Task<int> run(Runtime runtime, std::vector<Endpoint> controllers, StreamName stream) {
        const auto rpc = rpc::make_grpc_rpc(runtime);
        client::ClientCore core{runtime,
                                {runtime.executor, std::this_thread::get_id()},
                                *rpc,
                                controllers,
                                {std::chrono::seconds{30}, std::chrono::seconds{30}}};
        const auto writer = (co_await client::TransactionalWriterCore::open(core, stream, {})).value();
        const auto start = SteadyClock::now();
        Gate loops;
        for (int i = 0; i < in_flight; ++i) loops.spawn(runtime.executor, [&] { return loop(writer, start); });
        co_await loops.close();
        std::printf(R"({"commits": %zu, "seconds": %f, "commit_p50_us": %f, "whole_p50_us": %f})"
                    "\n",
                    commit_seconds.size(), seconds_between(start, SteadyClock::now()), 1e6 * median(commit_seconds),
                    1e6 * median(whole_seconds));
        co_await core.close();
        co_return 0;
    }
};

}  // namespace
}  // namespace millrace::bench

int main(int argc, char** argv) {
    using namespace millrace;
    if (argc != 6) {
        std::fprintf(stderr, "usage: millrace_transaction_bench CONTROLLER SCOPE/STREAM EVENTS IN_FLIGHT SECONDS\n");
        return 2;
    }
    bench::TransactionLoad load{std::stoi(argv[3]), std::stoi(argv[4]), std::stod(argv[5])};
    AsioRuntime runtime;
    return runtime.run_main([&] {
        return load.run(runtime.bundle(), client::parse_controllers(argv[1]).value(),
                        StreamName::parse(argv[2]).value());
    });
}
