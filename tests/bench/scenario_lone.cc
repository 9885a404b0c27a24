// SPDX-License-Identifier: Apache-2.0
#include <nlohmann/json.hpp>

#include "tests/bench/store_scenario.h"

namespace millrace::bench {
namespace {

constexpr std::size_t kLoneAppends = 5000;
// Each lone append takes a block of the journal, so this many fill one of its files.
constexpr std::size_t kAppendsPerFile = 16 * 1024;
constexpr std::size_t kBytesToReuseFiles = 300 * kMiB;

// A new journal fills its next file with zeros while it takes appends. After this load it reuses its files instead, as
// a server does that has run for a while.
void make_journal_reuse_files(std::uint16_t port) {
    const Appenders appenders = make_appenders(Kind::kStore, port, 1, kMediumEvent);
    Load load;
    load.events = kBytesToReuseFiles / kMediumEvent;
    load.warm_up = std::chrono::milliseconds{0};
    (void)run_load(appenders, load, [] { return 0.0; });
    appenders.front()->clean_up();
}

Latencies lone_latencies(std::uint16_t port, std::size_t segment, std::size_t appends = kLoneAppends) {
    const auto appender = frame_appender(port, bench_segment(segment), kSmallEvent, Framing::kBlocks);
    (void)lone_appends(*appender, kLoneAppends / 5);
    Latencies latencies = lone_appends(*appender, appends);
    appender->clean_up();
    return latencies;
}

}  // namespace

void measure_lone(StoreBench& bench) {
    std::printf("lone: 100 B, one under way\n");
    Figure of_limits{bench.log, "B2", "append p50 of sync and ping-pong", at_most(1.25)};
    Figure tail_of_limits{bench.log, "B2", "append p99 of sync and ping-pong", at_most(1.5)};
    Figure growing_of_limits{bench.log, "B2", "append p99 of sync and ping-pong, while the journal grows by a file",
                             at_most(1.5)};
    Figure reused_of_limits{bench.log, "B2", "append p99 of sync and ping-pong, journal files reused", at_most(1.5)};
    Figure append_p50{bench.log, "B2", "append p50, us"};
    Figure append_p99{bench.log, "B2", "append p99, us"};
    Figure reused_p99{bench.log, "B2", "append p99, us, journal files reused"};
    for (int round = 0; round < bench.options.rounds; ++round) {
        const nlohmann::json limits = bench.servers.limits();
        const double sync = limits.at("fdatasync_4k_p50_us"), ping = limits.at("ping_pong_p50_us");
        const double sync_p99 = limits.at("fdatasync_4k_p99_us");
        bench.servers.clear_store();
        const Running server = bench.servers.start(Kind::kStore);
        const Latencies latencies = lone_latencies(server.port, 1);
        growing_of_limits.add(lone_latencies(server.port, 3, kAppendsPerFile).at(0.99) / (sync_p99 + ping));
        make_journal_reuse_files(server.port);
        reused_p99.add(lone_latencies(server.port, 2).at(0.99));
        server.process->terminate();
        append_p50.add(latencies.at(0.5));
        append_p99.add(latencies.at(0.99));
        of_limits.add(append_p50.last() / (sync + ping));
        tail_of_limits.add(append_p99.last() / (sync_p99 + ping));
        reused_of_limits.add(reused_p99.last() / (sync_p99 + ping));
        std::printf(
            "  %d: append p50 %.1f us p99 %.1f us, reused files %.1f us   sync p50 %.1f us p99 %.1f us   "
            "ping-pong p50 %.1f us\n",
            round + 1, append_p50.last(), append_p99.last(), reused_p99.last(), sync, sync_p99, ping);
        std::fflush(stdout);
    }
    bench.servers.clear_store();
    for (const Figure* each :
         {&of_limits, &tail_of_limits, &growing_of_limits, &reused_of_limits, &append_p50, &append_p99, &reused_p99})
        each->print();
}

}  // namespace millrace::bench
