// SPDX-License-Identifier: Apache-2.0
//
// Code shared by the scenarios of millrace_store_bench. Each scenario is a function in its own file, scenario_NAME.cc;
// store_bench.cc describes what they measure.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "tests/bench/bench_servers.h"
#include "tests/bench/figure.h"
#include "tests/bench/load.h"
#include "tests/bench/segment_retention.h"

namespace millrace::bench {

inline constexpr std::size_t kMiB = 1024 * 1024;
inline constexpr std::size_t kSmallEvent = 100;
inline constexpr std::size_t kMediumEvent = 1000;
inline constexpr std::size_t kBulkSegments = 16;

struct BenchOptions {
    std::string millrace;
    std::string directory;
    int rounds = 5;
    int seconds = 3;
    int bulk_seconds = 15;
    int log_mib = 512;
    // The journal's size limit. Beyond it the store throttles writers, so long-term storage must keep up with a bulk
    // load.
    int journal_mib = 2048;
    int loops = 2;      // the number of event loops that the scenario `loops` compares with one
    std::string shape;  // selects the shapes of `rate` and `loops` whose name contains this
    std::string json;   // the file to which figures are logged
    std::vector<std::string> scenarios;
};

struct StoreBench {
    const BenchOptions options;
    const BenchServers servers;
    FigureLog log;
};

void measure_rate(StoreBench& bench);
void measure_lone(StoreBench& bench);
void measure_closed(StoreBench& bench);
void measure_bulk(StoreBench& bench);
void measure_connections(StoreBench& bench);
void measure_fan_out(StoreBench& bench);
void measure_cost(StoreBench& bench);
void measure_idle(StoreBench& bench);
void measure_ready(StoreBench& bench);
void measure_loops(StoreBench& bench);

std::string bench_segment(std::size_t number);
using Appenders = std::vector<std::unique_ptr<Appender>>;
// Creates appenders that each have their own segment (for Redis, their own key).
Appenders make_appenders(Kind kind, std::uint16_t port, std::size_t count, std::size_t event_bytes);
// Returns the options that limit the size of a store's journal.
std::vector<std::string> bounded_journal(const BenchOptions& options);
// Limits the 16 segments to 8 GiB in total, so that a long run does not fill the disk.
std::unique_ptr<SegmentRetention> keep_eight_gib(std::uint16_t port);
// Cycles through all journal files, so that none is created during the measurement.
void fill_journal(const BenchOptions& options, const Appenders& appenders);

// Runs one writer against its own server. `round` makes the segment's name unique.
Figures one_writer(StoreBench& bench, Kind kind, const Load& load, std::size_t event_bytes, Framing framing, int round);
std::string rate_text(const Figures& figures);
double ms_per_megabyte(double us_per_event, std::size_t event_bytes);

}  // namespace millrace::bench
