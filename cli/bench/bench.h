// SPDX-License-Identifier: Apache-2.0
//
// The benchmark commands, and the test events and report that they share.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "cli/bench/click_events.h"
#include "cli/bench/histogram.h"
#include "cli/command.h"

namespace millrace::cli {

struct BenchArguments {
    std::string stream;
    std::vector<std::string> more_streams;
    std::uint64_t events = 100'000;
    std::uint32_t size = 100;
    std::uint32_t writers = 1;
    double rate = 0;  // events per second for all writers together; 0: unlimited
    std::uint32_t keys = 1'000;
};

struct BenchWriteArguments : BenchArguments {
    std::string every;  // a duration; empty disables interval reports
    std::uint64_t warm_up = 0;
};

struct BenchReadArguments {
    std::string stream;
    std::uint64_t events = 0;  // 0: all events that exist at the start
    std::uint64_t memory_mib = 16;
};

// The commands. Each returns its exit code.
int bench_write(const CommandLine& line, const BenchWriteArguments& arguments);
int bench_read(const CommandLine& line, const BenchReadArguments& arguments);
int bench_end_to_end(const CommandLine& line, const BenchArguments& arguments);
int bench_latency(const CommandLine& line, const BenchArguments& arguments);
int bench_blocking_latency(const CommandLine& line, const BenchArguments& arguments);
int bench_limits(const CommandLine& line, const std::string& directory, bool latency_only);

// Routing keys and events, generated before timing starts.
struct BenchLoad {
    std::vector<std::string> keys;  // empty: write without a key
    ClickEvents events;
};
BenchLoad make_load(const BenchArguments& arguments);

struct BenchReport {
    std::uint64_t events = 0;
    std::uint64_t bytes = 0;
    double seconds = 0;
    double client_cpu_seconds = 0;
    std::optional<Histogram> latency_ns{};
    std::optional<Histogram> end_to_end_ns{};
};

// Starts timing when constructed.
class BenchTimer {
public:
    BenchTimer();
    void stop(BenchReport& report) const;
    std::int64_t begin_ns() const { return begin_ns_; }

private:
    double cpu_seconds_;
    std::int64_t begin_ns_;
};

// Prints the report as a table, or as JSON: {events, seconds, events_per_second, bytes_per_second, client_cpu_seconds,
// latency_us{p50, ...}, end_to_end_us{p50, ...}}. The last two appear only if they were measured.
int print_report(const CommandLine& line, const BenchReport& report);
// Prints the acknowledgements of one interval as a line of text or of JSON {seconds, events,
// latency_us{p50, ...}}. `seconds` counts from the start of the run to the end of the interval.
int print_interval(const CommandLine& line, double seconds, const Histogram& latency_ns);

// A client with as many writers for each stream as --writers requests.
struct BenchWriters {
    std::unique_ptr<Client> client;
    std::vector<std::unique_ptr<EventWriter>> writers;
    // A run that has failed does not wait for its events.
    void abandon() {
        for (const auto& writer : writers) writer->abandon();
    }
    ~BenchWriters() { abandon(); }
};
// On failure, prints the reason and returns an exit code.
int open_writers(const CommandLine& line, const BenchArguments& arguments, BenchWriters& writers);

}  // namespace millrace::cli
