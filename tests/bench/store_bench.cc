// SPDX-License-Identifier: Apache-2.0
//
// The raw client: runs one load against a running server, and prints its samples as one JSON object. Only acknowledged
// events count. store_bench.py starts the servers, and turns the samples into figures.
//
//     millrace_store_bench PORT PID LOAD [NAME=NUMBER...]
//
// The server listens on PORT of 127.0.0.1, and PID is its process. Each LOAD is a function below.
#include <poll.h>

#include <atomic>
#include <map>
#include <thread>

#include <nlohmann/json.hpp>

#include "tests/bench/fan_out.h"
#include "tests/bench/segment_retention.h"

namespace millrace::bench {
namespace {

using Samples = nlohmann::json;

struct Request {
    std::uint16_t port;
    pid_t pid;
    std::map<std::string, double> numbers;

    // Removes the number, so that main() can report the names that the load does not know.
    template <class T>
    T take(const std::string& name, T otherwise) {
        const auto found = numbers.extract(name);
        return found ? static_cast<T>(found.mapped()) : otherwise;
    }
    std::chrono::milliseconds take_time(const std::string& name, std::chrono::milliseconds otherwise) {
        return std::chrono::milliseconds{take(name, otherwise.count())};
    }
};

// Each appender has its own segment, or in Redis its own key.
Appenders make_appenders(std::uint16_t port, std::size_t first_segment, std::size_t count, std::size_t event_bytes,
                         Framing framing = Framing::kBlocks, bool redis = false) {
    Appenders appenders;
    for (std::size_t i = first_segment; i < first_segment + count; ++i) {
        appenders.push_back(redis ? redis_appender(port, bench_segment(i), event_bytes)
                                  : frame_appender(port, bench_segment(i), event_bytes, framing));
    }
    return appenders;
}

void fill(const Appenders& appenders, std::uint64_t bytes_each) {
    const Load load{.warm_up = {}, .events = bytes_each / appenders.front()->event_bytes()};
    (void)run_load(appenders, load, [] { return 0.0; });
}

Samples samples_of(const Figures& figures) {
    return {{"events_per_second", figures.events_per_second},
            {"mb_per_second", figures.megabytes_per_second},
            {"server_us", figures.server_us},
            {"client_us", figures.client_us}};
}

Samples samples_of(const Latencies& latencies) {
    return {{"p50_us", latencies.at(0.5)}, {"p99_us", latencies.at(0.99)}};
}

// Measures a server's CPU time from construction until read().
class CpuMeter {
public:
    explicit CpuMeter(pid_t pid) : pid_{pid} {}
    Samples read() const {
        const double main = cpu_seconds(pid_, Threads::kMain) - main_before_;
        return {{"server_cpu_seconds", cpu_seconds(pid_) - all_before_}, {"main_loop_share", main / seconds()}};
    }
    double seconds() const { return seconds_between(begin_, SteadyClock::now()); }

private:
    const pid_t pid_;
    const double all_before_ = cpu_seconds(pid_);
    const double main_before_ = cpu_seconds(pid_, Threads::kMain);
    const SteadyClock::time_point begin_ = SteadyClock::now();
};

// Appends as Load describes.
Samples append(Request& request) {
    const Appenders appenders =
        make_appenders(request.port, request.take("segment", 0UL), request.take("writers", 1UL),
                       request.take("event_bytes", kSmallEvent),
                       request.take("conditional", false) ? Framing::kConditionalAppends : Framing::kBlocks,
                       request.take("redis", false));
    Load load;
    load.block_bytes = request.take("block_bytes", load.block_bytes);
    load.window_bytes = request.take("window_bytes", load.window_bytes);
    load.events_per_second = request.take("events_per_second", load.events_per_second);
    load.pace = std::chrono::microseconds{request.take("pace_us", load.pace.count())};
    load.latencies = request.take("latencies", load.latencies);
    load.warm_up = request.take_time("warm_up_ms", load.warm_up);
    load.time = request.take_time("ms", load.time);
    load.events = request.take("events", load.events);
    const Threads threads = request.take("main_loop_cpu", false) ? Threads::kMain : Threads::kAll;
    const Figures figures = run_load(appenders, load, [&] { return cpu_seconds(request.pid, threads); });
    if (request.take("clean_up", false)) appenders.front()->clean_up();
    Samples samples = samples_of(figures);
    if (load.latencies) samples.update(samples_of(figures.latencies));
    return samples;
}

// Appends one event at a time. `ended_at` is the time of the last acknowledgement, in seconds of CLOCK_MONOTONIC.
Samples lone(Request& request) {
    const auto appender = frame_appender(request.port, bench_segment(request.take("segment", 0UL)),
                                         request.take("event_bytes", kSmallEvent), Framing::kBlocks);
    (void)lone_appends(*appender, request.take("warm_up_events", 0UL));
    const Latencies latencies = lone_appends(*appender, request.take("events", 1UL));
    const double ended_at = seconds_between({}, SteadyClock::now());
    if (request.take("clean_up", false)) appender->clean_up();
    Samples samples = samples_of(latencies);
    samples["ended_at"] = ended_at;
    return samples;
}

// Appends to 16 segments, which keep 8 GiB in total so that a long run does not fill the disk. With `full_rate_ms`, the
// load finds its full rate for that long, and then runs at half of it.
Samples bulk(Request& request) {
    constexpr std::size_t kSegments = 16;
    const Appenders appenders = make_appenders(request.port, 0, kSegments, request.take("event_bytes", kMediumEvent));
    std::vector<std::string> segments;
    for (std::size_t i = 0; i < kSegments; ++i) segments.push_back(bench_segment(i));
    const SegmentRetention retention{request.port, segments, 8 * 1024 * kMiB / kSegments};
    // Cycle through all journal files, so that the server creates none during the measurement.
    fill(appenders, request.take("journal_mib", 2048UL) * kMiB / kSegments);
    std::vector<std::uint64_t> written;
    const auto observe = [&] {
        written.push_back(written_bytes(request.pid));
        return cpu_seconds(request.pid);
    };
    Load load;
    load.warm_up = request.take_time("warm_up_ms", load.warm_up);
    load.time = request.take_time("full_rate_ms", {});
    if (load.time.count() > 0) load.events_per_second = run_load(appenders, load, observe).events_per_second / 2;
    load.time = request.take_time("ms", Load{}.time);
    written.clear();
    const Figures figures = run_load(appenders, load, observe);
    Samples samples = samples_of(figures);
    samples["written_mb_per_second"] = static_cast<double>(written.back() - written.front()) / 1e6 / figures.seconds;
    return samples;
}

// Readers follow the tail of one segment: first `lone_events` one at a time, then at the pace of the slowest reader.
Samples tail(Request& request) {
    FanOut fan_out{request.port, request.take("readers", 1UL),
                   request.take("drop_data", false) ? TailReader::Data::kDropped : TailReader::Data::kCopied};
    Samples samples = Samples::object();
    if (const std::size_t events = request.take("lone_events", 0UL)) {
        const TailTimes times = fan_out.one_at_a_time(events);
        samples = {{"acknowledged", samples_of(times.acknowledged)}, {"read", samples_of(times.read)}};
    }
    (void)fan_out.run(request.take_time("warm_up_ms", Load{}.warm_up));
    const CpuMeter meter{request.pid};
    samples["mb_per_second"] = fan_out.run(request.take_time("ms", Load{}.time)) / 1e6;
    samples.update(meter.read());
    return samples;
}

// Each reader has its own segment, and starts again when it reaches the end. A writer adds 50 MB/s to another segment.
Samples cold_reads(Request& request) {
    constexpr std::size_t kSegments = 8;
    constexpr std::uint64_t kSegmentBytes = 48 * kMiB;
    fill(make_appenders(request.port, 0, kSegments, kMediumEvent), kSegmentBytes);

    const Appenders writer = make_appenders(request.port, kSegments, 1, kMediumEvent);
    const Load load{.events_per_second = 50'000,
                    .warm_up = request.take_time("warm_up_ms", Load{}.warm_up),
                    .time = request.take_time("ms", Load{}.time)};
    std::atomic<bool> written{false};
    std::thread writing{[&] {
        (void)run_load(writer, load, [] { return 0.0; });
        written = true;
    }};

    const CpuMeter meter{request.pid};
    std::unique_ptr<TailReader> readers[kSegments];
    pollfd sockets[kSegments];
    ByteBuffer scratch(256 * 1024);
    std::uint64_t bytes = 0;
    while (!written) {
        for (std::size_t i = 0; i < kSegments; ++i) {
            if (!readers[i] || readers[i]->bytes() >= kSegmentBytes)
                readers[i] = std::make_unique<TailReader>(request.port, bench_segment(i), TailReader::Data::kDropped);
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
    Samples samples = meter.read();
    samples["mb_per_second"] = static_cast<double>(bytes) / 1e6 / meter.seconds();
    return samples;
}

int bench_store(const std::vector<std::string>& words) {
    const std::map<std::string, Samples (*)(Request&)> loads{
        {"append", append}, {"lone", lone}, {"bulk", bulk}, {"tail", tail}, {"cold_reads", cold_reads}};
    if (words.size() < 3 || !loads.contains(words[2])) {
        std::fprintf(stderr, "usage: millrace_store_bench PORT PID LOAD [NAME=NUMBER...]; store_bench.py runs it\n");
        return 2;
    }
    Request request{static_cast<std::uint16_t>(std::stoi(words[0])), std::stoi(words[1]), {}};
    for (auto word = words.begin() + 3; word != words.end(); ++word) {
        const std::size_t equals = word->find('=');
        request.numbers[word->substr(0, equals)] = std::stod(word->substr(equals + 1));
    }
    const Samples samples = loads.at(words[2])(request);
    if (!request.numbers.empty()) {
        std::fprintf(stderr, "%s takes no '%s'\n", words[2].c_str(), request.numbers.begin()->first.c_str());
        return 2;
    }
    std::puts(samples.dump().c_str());
    return 0;
}

}  // namespace
}  // namespace millrace::bench

int main(int argc, char** argv) { return millrace::bench::bench_store({argv + 1, argv + argc}); }
