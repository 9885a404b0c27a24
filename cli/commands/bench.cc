// SPDX-License-Identifier: Apache-2.0
//
// millrace bench write|read|latency|limits
#include <memory>
#include <string>

#include <CLI/CLI.hpp>

#include "cli/bench/bench.h"
#include "cli/commands.h"
#include "common/wire/event.h"

namespace millrace::cli {
namespace {

void add_bench_options(CLI::App& command, BenchArguments& arguments, CommandLine& line) {
    command.add_option("SCOPE/STREAM", arguments.stream, "The stream to write to")->required();
    command.add_option("--events", arguments.events, "Number of events")
        ->check(CLI::Range(std::uint64_t{1}, std::uint64_t{1} << 40))
        ->type_name("N")
        ->capture_default_str();
    command.add_option("--size", arguments.size, "Size of each event, a click as JSON with random ids")
        ->check(CLI::Range(std::uint32_t{0}, static_cast<std::uint32_t>(wire::kMaxEventPayload)))
        ->type_name("BYTES")
        ->capture_default_str();
    command.add_option("--writers", arguments.writers, "Number of writers, used in turn")
        ->check(CLI::Range(1, 1'000))
        ->type_name("W")
        ->capture_default_str();
    command
        .add_option("--rate", arguments.rate,
                    "Events per second across all writers, regardless of acknowledgements; 0 means as fast as possible")
        ->check(CLI::Range(0.0, 1e8))
        ->type_name("EVENTS_PER_S")
        ->capture_default_str();
    command.add_option("--keys", arguments.keys, "Number of distinct routing keys; 0 writes events without a key")
        ->check(CLI::Range(0, 10'000'000))
        ->type_name("K")
        ->capture_default_str();
    add_client_options(command, line);
    add_retry_option(command, line);
}

void add_bench_write_command(CLI::App& bench, CommandLine& line) {
    const auto arguments = std::make_shared<BenchWriteArguments>();
    CLI::App* write = bench.add_subcommand("write", "Write events and measure throughput and latency");
    add_bench_options(*write, *arguments, line);
    write
        ->add_option("--every", arguments->every,
                     "With --rate: also report acknowledged events and their latency at this interval")
        ->type_name("TIME");
    write->add_option("--warm-up", arguments->warm_up, "Number of empty events to write before the measurement begins")
        ->check(CLI::Range(std::uint64_t{0}, std::uint64_t{1} << 40))
        ->type_name("N")
        ->capture_default_str();
    write->add_option("MORE-STREAMS", arguments->more_streams,
                      "More streams that share the load; each gets its own writers");
    write->footer(
        "With --rate, events follow a fixed schedule regardless of earlier ones, and each event's latency\n"
        "counts from its scheduled time; --every shows the results over time. Without --rate, the command\n"
        "times one event in 64, starting at its write call.\n"
        "Examples:\n"
        "  millrace bench write logs/bench --events 5000000 --size 100 --writers 4 --rate 0\n"
        "  millrace bench write logs/bench --events 100000 --size 1000 --rate 10000 --output json\n"
        "  millrace bench write logs/bench --events 600000 --size 1000 --rate 10000 --every 1s --output json");
    write->callback([&line, arguments] { line.action = [&line, arguments] { return bench_write(line, *arguments); }; });
}

void add_bench_read_command(CLI::App& bench, CommandLine& line) {
    const auto arguments = std::make_shared<BenchReadArguments>();
    CLI::App* read = bench.add_subcommand("read", "Read a stream from its head and measure throughput");
    read->add_option("SCOPE/STREAM", arguments->stream, "The stream")->required();
    read->add_option("--events", arguments->events, "Number of events to read; 0 reads all that exist at the start")
        ->check(CLI::Range(std::uint64_t{0}, std::uint64_t{1} << 40))
        ->type_name("N")
        ->capture_default_str();
    read->add_option("--memory-mib", arguments->memory_mib, "Size of the reader's read-ahead buffer")
        ->check(CLI::Range(1, 1024))
        ->type_name("MIB")
        ->capture_default_str();
    add_client_options(*read, line);
    add_retry_option(*read, line);
    read->footer(
        "One reader reads all segments and looks only at the size of each event. The segment store serves\n"
        "recent events from its cache. It reads from disk after a restart, or once newer data has evicted the\n"
        "events.\n"
        "Examples:\n"
        "  millrace bench read logs/bench\n"
        "  millrace bench read logs/bench --events 1000000 --memory-mib 64 --output json");
    read->callback([&line, arguments] { line.action = [&line, arguments] { return bench_read(line, *arguments); }; });
}

void add_bench_latency_command(CLI::App& bench, CommandLine& line) {
    const auto arguments = std::make_shared<BenchArguments>();
    arguments->events = 10'000;
    CLI::App* latency =
        bench.add_subcommand("latency", "Measure the latency of single events, one at a time per writer");
    add_bench_options(*latency, *arguments, line);
    const auto end_to_end = std::make_shared<bool>(false);
    latency
        ->add_flag("--end-to-end", *end_to_end,
                   "Also read each event at the stream's tail and report the end-to-end latency")
        ->excludes(latency->get_option("--rate"))
        ->excludes(latency->get_option("--writers"));
    const auto blocking = std::make_shared<bool>(false);
    latency
        ->add_flag("--blocking", *blocking,
                   "Write from an application thread that waits for each event, and not from the client's callback")
        ->excludes(latency->get_option("--rate"))
        ->excludes(latency->get_option("--writers"))
        ->excludes(latency->get_option("--end-to-end"));
    latency->footer(
        "Without --rate, a writer sends the next event once the previous one is acknowledged. With --rate,\n"
        "events follow a fixed schedule, and latency counts from the scheduled time. With --end-to-end, a\n"
        "writer sends the next event once the previous one is both acknowledged and read.\n"
        "Examples:\n"
        "  millrace bench latency logs/bench --events 10000 --end-to-end\n"
        "  millrace bench latency logs/bench --events 10000 --size 100\n"
        "  millrace bench latency logs/bench --events 5000 --rate 500 --output json");
    latency->callback([&line, arguments, end_to_end, blocking] {
        line.action = [&line, arguments, end_to_end, blocking] {
            if (*blocking) return bench_blocking_latency(line, *arguments);
            return *end_to_end ? bench_end_to_end(line, *arguments) : bench_latency(line, *arguments);
        };
    });
}

void add_bench_limits_command(CLI::App& bench, CommandLine& line) {
    const auto directory = std::make_shared<std::string>(".");
    CLI::App* limits =
        bench.add_subcommand("limits", "Measure the peak performance of this machine's disk and loopback network");
    limits->add_option("--dir", *directory, "A directory on the disk to measure; needs 600 MB of free space")
        ->type_name("DIR")
        ->capture_default_str();
    const auto latency_only = std::make_shared<bool>(false);
    limits->add_flag("--latency", *latency_only,
                     "Measure only a sync, a round trip, and a round trip whose far end syncs before it replies");
    add_output_option(*limits, line);
    limits->footer(
        "Needs no server and takes a few seconds.\n"
        "Examples:\n"
        "  millrace bench limits --dir /var/lib/millrace --output json");
    limits->callback([&line, directory, latency_only] {
        line.action = [&line, directory, latency_only] { return bench_limits(line, *directory, *latency_only); };
    });
}

}  // namespace

void add_bench_commands(CLI::App& root, CommandLine& line) {
    CLI::App* bench = root.add_subcommand("bench", "Measure throughput, latency and the limits of this machine");
    bench->require_subcommand(1);
    add_bench_write_command(*bench, line);
    add_bench_read_command(*bench, line);
    add_bench_latency_command(*bench, line);
    add_bench_limits_command(*bench, line);
}

}  // namespace millrace::cli
