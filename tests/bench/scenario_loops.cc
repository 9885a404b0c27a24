// SPDX-License-Identifier: Apache-2.0
//
// Compares a server that has several event loops with one that has one. The main loop's CPU time shows what more cores
// would allow, even on a machine whose cores the client and the server already use up.
#include <poll.h>

#include <atomic>
#include <thread>

#include "tests/bench/fan_out.h"

namespace millrace::bench {
namespace {

constexpr std::chrono::milliseconds kLoopsWarmUp{300};

struct LoopsResult {
    double result = 0;
    double main_share = 0;  // the part of the time in which the main loop was busy
};

// Measures how busy the main loop is from construction until share().
class MainLoopMeter {
public:
    explicit MainLoopMeter(const Running& server) : process_{*server.process} {}
    double share() const {
        return (process_.main_thread_cpu_seconds() - cpu_before_) / seconds_between(begin_, SteadyClock::now());
    }

private:
    const ServerProcess& process_;
    const double cpu_before_ = process_.main_thread_cpu_seconds();
    const SteadyClock::time_point begin_ = SteadyClock::now();
};

template <TailReader::Data kData>
LoopsResult many_readers(const Running& server, std::chrono::seconds time) {
    FanOut fan_out{server.port, 100, kData};
    (void)fan_out.run(kLoopsWarmUp);
    const MainLoopMeter meter{server};
    const double rate = fan_out.run(time) / 1e6;
    return {rate, meter.share()};
}

LoopsResult many_writers(const Running& server, std::chrono::seconds time) {
    const Appenders appenders = make_appenders(Kind::kStore, server.port, 500, kSmallEvent);
    Load load;
    load.block_bytes = load.window_bytes = kSmallEvent;
    load.warm_up = kLoopsWarmUp;
    load.time = time;
    const Figures figures = run_load(appenders, load, [&] { return server.process->main_thread_cpu_seconds(); });
    return {figures.events_per_second / 1e3, figures.server_us * figures.events_per_second / 1e6};
}

// Each reader has its own segment, and starts again when it reaches the end. A writer adds 50 MB/s to another segment.
LoopsResult cold_readers(const Running& server, std::chrono::seconds time) {
    constexpr std::size_t kSegments = 8;
    constexpr std::uint64_t kSegmentBytes = 48 * kMiB;
    Load fill;
    fill.events = kSegmentBytes / kMediumEvent;
    fill.warm_up = std::chrono::milliseconds{0};
    (void)run_load(make_appenders(Kind::kStore, server.port, kSegments, kMediumEvent), fill, [] { return 0.0; });

    Appenders writer;
    writer.push_back(frame_appender(server.port, bench_segment(kSegments), kMediumEvent, Framing::kBlocks));
    std::atomic<bool> written{false};
    std::thread writing{[&] {
        Load load;
        load.events_per_second = 50'000;
        load.warm_up = kLoopsWarmUp;
        load.time = time;
        (void)run_load(writer, load, [] { return 0.0; });
        written = true;
    }};

    const MainLoopMeter meter{server};
    const auto begin = SteadyClock::now();
    std::unique_ptr<TailReader> readers[kSegments];
    pollfd sockets[kSegments];
    ByteBuffer scratch(256 * 1024);
    std::uint64_t bytes = 0;
    while (!written) {
        for (std::size_t i = 0; i < kSegments; ++i) {
            if (!readers[i] || readers[i]->bytes() >= kSegmentBytes)
                readers[i] = std::make_unique<TailReader>(server.port, bench_segment(i), TailReader::Data::kDropped);
            sockets[i] = {.fd = readers[i]->socket(), .events = POLLIN, .revents = 0};
        }
        checked(::poll(sockets, kSegments, 100));
        for (std::size_t i = 0; i < kSegments; ++i) {
            const std::uint64_t before = readers[i]->bytes();
            if (sockets[i].revents != 0) readers[i]->receive(scratch.mutable_view());
            bytes += readers[i]->bytes() - before;
        }
    }
    writing.join();
    return {static_cast<double>(bytes) / 1e6 / seconds_between(begin, SteadyClock::now()), meter.share()};
}

LoopsResult lone_writer(const Running& server, std::chrono::seconds) {
    const Appenders writer = make_appenders(Kind::kStore, server.port, 1, kSmallEvent);
    return {lone_appends(*writer.front(), 3000).at(0.5), 0};
}

struct LoopsShape {
    std::string name;
    std::string unit;
    LoopsResult (*run)(const Running&, std::chrono::seconds);
    std::vector<std::string> options{};
};

LoopsResult with_loops(StoreBench& bench, const LoopsShape& shape, int loops) {
    std::vector<std::string> options = shape.options;
    options.insert(options.end(), {"--event-loops", std::to_string(loops)});
    bench.servers.clear_store();
    const Running server = bench.servers.start(Kind::kStore, options);
    const LoopsResult result = shape.run(server, std::chrono::seconds{bench.options.seconds});
    server.process->terminate();
    return result;
}

}  // namespace

void measure_loops(StoreBench& bench) {
    const LoopsShape shapes[] = {{"fan-out", "MB/s", many_readers<TailReader::Data::kCopied>},
                                 {"fan-out to cheap readers", "MB/s", many_readers<TailReader::Data::kDropped>},
                                 {"500 writers", "thousand e/s", many_writers},
                                 {"cold reads beside writes",
                                  "MB/s",
                                  cold_readers,
                                  {"--cache-bytes", "64MiB", "--tiering-window-bytes", "8MiB"}},
                                 {"lone event", "p50 in us", lone_writer},
                                 {"lone event across threads",
                                  "p50 in us",
                                  lone_writer,
                                  {"--main-loop-connections", "0", "--main-loop-load-percent", "0"}}};
    const std::string several = std::to_string(bench.options.loops) + " loops";
    for (const LoopsShape& shape : shapes) {
        if (shape.name.find(bench.options.shape) == std::string::npos) continue;
        std::printf("loops: %s, %s against 1\n", shape.name.c_str(), several.c_str());
        Figure alone{bench.log, "B16", shape.name + ", " + shape.unit + ", 1 loop"};
        Figure ratio{bench.log, "B16", shape.name + ", " + shape.unit + ", " + several + " to 1"};
        Figure main_cost{bench.log, "B16", shape.name + ", main loop's CPU per unit, " + several + " to 1"};
        for (int round = 0; round < bench.options.rounds; ++round) {
            LoopsResult results[2];
            for (const int turn : {round % 2, 1 - round % 2})
                results[turn] = with_loops(bench, shape, turn == 0 ? 1 : bench.options.loops);
            const auto& [one, more] = results;
            alone.add(one.result);
            ratio.add(more.result / one.result);
            std::printf("  %d: %.0f against %.0f %s", round + 1, more.result, one.result, shape.unit.c_str());
            if (one.main_share > 0) {
                main_cost.add(more.main_share / one.main_share / ratio.last());
                std::printf(", main loop busy %.0f %% against %.0f %%", 100 * more.main_share, 100 * one.main_share);
            }
            std::printf("\n");
            std::fflush(stdout);
        }
        for (const Figure* each : {&alone, &ratio, &main_cost}) each->print();
    }
    bench.servers.clear_store();
}

}  // namespace millrace::bench
