// SPDX-License-Identifier: Apache-2.0
#include <map>

#include "tests/bench/store_scenario.h"

namespace millrace::bench {
namespace {

constexpr std::size_t kConnections[] = {1, 10, 100, 500};
constexpr std::size_t kReference = 10;
constexpr double kEventsPerSecond = 25e6 / kMediumEvent;

struct AtConnections {
    Figure p50;
    Figure p99;
    Figure server;

    void add(const Figures& figures) {
        p50.add(figures.latencies.at(0.5));
        p99.add(figures.latencies.at(0.99));
        server.add(ms_per_megabyte(figures.server_us, kMediumEvent));
    }
};

AtConnections figures_with(StoreBench& bench, const std::string& suffix) {
    return {Figure{bench.log, "B7", "append p50, us" + suffix}, Figure{bench.log, "B7", "append p99, us" + suffix},
            Figure{bench.log, "B7", "ms of server CPU per MB" + suffix}};
}

Figures at_a_steady_rate(StoreBench& bench, Kind kind, std::size_t connections,
                         const std::vector<std::string>& options = {}) {
    bench.servers.clear_store();
    const Running server = bench.servers.start(kind, options);
    Load load;
    load.events_per_second = kEventsPerSecond;
    load.pace = std::chrono::microseconds{0};
    load.latencies = true;
    load.time = std::chrono::seconds{bench.options.seconds};
    Figures figures = run_load(make_appenders(kind, server.port, connections, kMediumEvent), load,
                               [&] { return server.process->cpu_seconds(); });
    server.process->terminate();
    return figures;
}

}  // namespace

void measure_connections(StoreBench& bench) {
    std::printf("connections: 25 MB/s of 1 KB, open loop\n");
    std::map<std::size_t, AtConnections> at;
    for (const std::size_t count : kConnections) {
        const std::string suffix = ", " + std::to_string(count) + (count == 1 ? " connection" : " connections");
        at.emplace(count, figures_with(bench, suffix));
    }
    std::map<std::size_t, AtConnections> paced;
    for (const std::size_t count : {std::size_t{1}, std::end(kConnections)[-1]}) {
        const std::string suffix =
            ", one sync per ms, " + std::to_string(count) + (count == 1 ? " connection" : " connections");
        paced.emplace(count, figures_with(bench, suffix));
    }
    Figure p99_ratio{bench.log, "B7", "append p99, 500 connections to 10", at_most(1.5)};
    Figure cpu_ratio{bench.log, "B7", "server CPU per MB, 500 connections to 10", at_most(1.3)};
    // The latency that the load generator itself causes on the same processors.
    Figure null_p99{bench.log, "B7", "append p99 at the null server, us, 500 connections"};
    // The null server shows the kernel's cost of waking a server, and of receiving and acknowledging each event.
    Figure null_cpu{bench.log, "B7", "ms of CPU per MB at the null server, 500 connections"};
    for (int round = 0; round < bench.options.rounds; ++round) {
        std::printf("  %d:", round + 1);
        for (std::size_t turn = 0; turn < std::size(kConnections); ++turn) {
            const std::size_t count = kConnections[(turn + static_cast<std::size_t>(round)) % std::size(kConnections)];
            AtConnections& mine = at.at(count);
            mine.add(at_a_steady_rate(bench, Kind::kStore, count));
            std::printf("  %zu: p50 %.0f p99 %.0f us, %.2f ms/MB", count, mine.p50.last(), mine.p99.last(),
                        mine.server.last());
        }
        for (auto& [count, figures] : paced)
            figures.add(at_a_steady_rate(bench, Kind::kStore, count, {"--journal-sync-interval-seconds", "1ms"}));
        const std::size_t most = std::end(kConnections)[-1];
        const Figures null = at_a_steady_rate(bench, Kind::kNull, most);
        null_p99.add(null.latencies.at(0.99));
        null_cpu.add(ms_per_megabyte(null.server_us, kMediumEvent));
        std::printf("  null server, %zu: p99 %.0f us, %.2f ms/MB\n", most, null_p99.last(), null_cpu.last());
        std::fflush(stdout);
        p99_ratio.add(at.at(most).p99.last() / at.at(kReference).p99.last());
        cpu_ratio.add(at.at(most).server.last() / at.at(kReference).server.last());
    }
    bench.servers.clear_store();
    p99_ratio.print();
    cpu_ratio.print();
    null_p99.print();
    null_cpu.print();
    for (const auto* const all : {&at, &paced}) {
        for (const auto& [count, figures] : *all) {
            for (const Figure* each : {&figures.p50, &figures.p99, &figures.server}) each->print();
        }
    }
}

}  // namespace millrace::bench
