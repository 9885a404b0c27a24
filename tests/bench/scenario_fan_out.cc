// SPDX-License-Identifier: Apache-2.0
#include <nlohmann/json.hpp>

#include "tests/bench/fan_out.h"

namespace millrace::bench {
namespace {

constexpr std::size_t kReaders[] = {1, 100};
constexpr std::chrono::milliseconds kWarmUp{500};
constexpr std::size_t kLoneEvents = 1000;

}  // namespace

void measure_fan_out(StoreBench& bench) {
    for (const std::size_t count : kReaders) {
        const std::string readers = std::to_string(count) + (count == 1 ? " reader" : " readers");
        std::printf("fan_out: 1 KB, %s at the tail of one segment\n", readers.c_str());
        Figure of_loopback{bench.log, "B8", "fan-out MB/s of loopback's, " + readers,
                           count == 1 ? kNoTarget : at_least(0.8)};
        Figure rate{bench.log, "B8", "fan-out MB/s, " + readers};
        Figure later{bench.log, "B8", "end to end p50 less acknowledgement p50, us, " + readers};
        Figure in_ping_pongs{bench.log, "B8", "end to end p50 less acknowledgement p50, in ping-pongs, " + readers,
                             at_most(2)};
        Figure cpu{bench.log, "B8", "ms of server CPU per MB sent, " + readers};
        for (int round = 0; round < bench.options.rounds; ++round) {
            bench.servers.clear_store();
            const nlohmann::json limits = bench.servers.limits();
            const double loopback = limits.at("loopback_mb_s"), ping = limits.at("ping_pong_p50_us");
            const Running store = bench.servers.start(Kind::kStore);
            FanOut fan_out{store.port, count};
            const TailTimes times = fan_out.one_at_a_time(kLoneEvents);
            later.add(times.read.at(0.5) - times.acknowledged.at(0.5));
            in_ping_pongs.add(later.last() / ping);
            (void)fan_out.run(kWarmUp);
            const double cpu_before = store.process->cpu_seconds();
            const std::chrono::seconds time{bench.options.seconds};
            rate.add(fan_out.run(time) / 1e6);
            cpu.add((store.process->cpu_seconds() - cpu_before) * 1e3 /
                    (rate.last() * static_cast<double>(time.count())));
            of_loopback.add(rate.last() / loopback);
            store.process->terminate();
            std::printf(
                "  %d: %.0f MB/s, server CPU %.2f ms/MB, read %.1f us after the acknowledgement   loopback %.0f MB/s, "
                "ping-pong %.1f us\n",
                round + 1, rate.last(), cpu.last(), later.last(), loopback, ping);
            std::fflush(stdout);
        }
        for (const Figure* each : {&of_loopback, &rate, &cpu, &in_ping_pongs, &later}) each->print();
    }
    bench.servers.clear_store();
}

}  // namespace millrace::bench
