// SPDX-License-Identifier: Apache-2.0
//
// Benchmarks a segment store from the client's side against three baselines: a server that stores nothing (millrace
// bench null-server), Redis syncing every append, and the raw disk and loopback (millrace bench limits). The servers
// run as child processes and take turns with the same client; only acknowledged events count. Prints every round, then
// each figure's median and spread and whether it meets its target. Scenarios (default: all):
//
//     rate         one writer, one segment, 100 B events in flight, in blocks of several sizes and unbatched
//     lone         one event of 100 B in flight: its median latency compared with a sync and a ping-pong
//     closed       500 writers, each with its own segment and one event of 100 B in flight
//     bulk         events of 10 KB and of 1 MB to 16 segments, while long-term storage writes to the same disk
//     connections  25 MB/s of 1 KB over 1, 10, 100 and 500 connections, open loop, a segment for each
//     fan_out      1 and 100 readers at the tail of one segment, at the pace of the slowest reader
//     cost         at half the rate of blocks: CPU per event of 100 B and per MB of 1 KB, bytes written per byte sent
//     idle         memory of a new store with 16 containers
//     ready        from the start of the process to its ready line: new, and after kill -9 with a log to replay
//     loops        --loops event loops against one: fan-out, 500 writers, cold reads beside writes, a lone event
//
//     millrace_store_bench MILLRACE DIRECTORY [--rounds N] [--seconds N] [--bulk-seconds N] [--log-mib N]
//                          [--journal-mib N] [--loops N] [--shape PART_OF_A_NAME] [--json FILE] [SCENARIO...]
//
// --shape selects the variants of `rate` and `loops`. --json appends one line per figure and round to FILE. `bulk` and
// `cost` keep 8 GiB, and need 12 GiB plus the journal in DIRECTORY.
#include <algorithm>
#include <iterator>
#include <optional>

#include "tests/bench/store_scenario.h"

namespace millrace::bench {
namespace {

std::optional<BenchOptions> parse(int argc, char** argv) {
    if (argc < 3) return std::nullopt;
    BenchOptions options;
    options.millrace = argv[1];
    options.directory = argv[2];
    for (int i = 3; i < argc; ++i) {
        const std::string word = argv[i];
        if (!word.starts_with("--")) {
            options.scenarios.push_back(word);
            continue;
        }
        if (std::string* const text = word == "--shape" ? &options.shape : word == "--json" ? &options.json : nullptr) {
            if (++i == argc) return std::nullopt;
            *text = argv[i];
            continue;
        }
        int* const number = word == "--rounds"         ? &options.rounds
                            : word == "--seconds"      ? &options.seconds
                            : word == "--bulk-seconds" ? &options.bulk_seconds
                            : word == "--log-mib"      ? &options.log_mib
                            : word == "--journal-mib"  ? &options.journal_mib
                            : word == "--loops"        ? &options.loops
                                                       : nullptr;
        if (number == nullptr || ++i == argc) return std::nullopt;
        *number = std::atoi(argv[i]);
        if (*number < 1) return std::nullopt;
    }
    return options;
}

}  // namespace
}  // namespace millrace::bench

int main(int argc, char** argv) {
    using namespace millrace::bench;
    const auto options = parse(argc, argv);
    if (!options) {
        std::fprintf(stderr,
                     "usage: %s MILLRACE DIRECTORY [--rounds N] [--seconds N] [--bulk-seconds N] [--log-mib N] "
                     "[--journal-mib N] [--loops N] [--shape PART_OF_A_NAME] [--json FILE] [SCENARIO...]\n",
                     argv[0]);
        return 2;
    }
    struct Scenario {
        const char* name;
        void (*run)(StoreBench&);
    };
    constexpr Scenario kScenarios[] = {{"rate", measure_rate},
                                       {"lone", measure_lone},
                                       {"closed", measure_closed},
                                       {"bulk", measure_bulk},
                                       {"connections", measure_connections},
                                       {"fan_out", measure_fan_out},
                                       {"cost", measure_cost},
                                       {"idle", measure_idle},
                                       {"ready", measure_ready},
                                       {"loops", measure_loops}};
    for (const std::string& name : options->scenarios) {
        if (std::none_of(std::begin(kScenarios), std::end(kScenarios),
                         [&](const Scenario& s) { return name == s.name; })) {
            std::fprintf(stderr, "%s: no scenario '%s'\n", argv[0], name.c_str());
            return 2;
        }
    }
    StoreBench bench{
        .options = *options, .servers = {options->millrace, options->directory}, .log = FigureLog{options->json}};
    const auto& wanted = options->scenarios;
    for (const Scenario& scenario : kScenarios) {
        if (wanted.empty() || std::find(wanted.begin(), wanted.end(), scenario.name) != wanted.end())
            scenario.run(bench);
    }
    return 0;
}
