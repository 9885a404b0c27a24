// SPDX-License-Identifier: Apache-2.0
//
// millrace bench read: measures how fast a stream's existing events can be read.
#include <memory>
#include <string>

#include "cli/bench/bench.h"

namespace millrace::cli {
namespace {

// This timeout is longer than a server's recovery.
constexpr std::chrono::minutes kNextEventMax{2};

Result<void> read_load(const BenchReadArguments& arguments, EventReader& reader, BenchReport& report) {
    while (arguments.events == 0 || report.events < arguments.events) {
        MR_TRY(const EventReader::Next next, reader.next(kNextEventMax));
        if (next.outcome == EventReader::Outcome::kEndOfStream) break;
        if (next.outcome == EventReader::Outcome::kTimedOut) {
            return Error{ErrorCode::kTimedOut,
                         "no event arrived for two minutes after " + std::to_string(report.events)};
        }
        ++report.events;
        report.bytes += next.event.payload.size();
    }
    if (report.events < arguments.events) {
        return Error{ErrorCode::kFailedPrecondition,
                     "the stream has only " + std::to_string(report.events) + " events"};
    }
    return ok();
}

}  // namespace

int bench_read(const CommandLine& line, const BenchReadArguments& arguments) {
    const auto name = parse_stream_name(line, arguments.stream);
    if (!name) return fail_usage(line, name.error());
    auto client = connect(line);
    if (!client) return fail_usage(line, client.error());
    auto tail = (*client)->streams().tail(*name);
    if (!tail) return fail(line, tail.error());
    ReaderOptions options;
    options.until = std::move(tail).value();
    options.memory_bytes = arguments.memory_mib * 1024 * 1024;

    BenchReport report;
    const BenchTimer timer;
    auto reader = (*client)->create_reader(*name, options);
    if (!reader) return fail(line, reader.error());
    if (auto read = read_load(arguments, **reader, report); !read) return fail(line, read.error());
    timer.stop(report);
    return print_report(line, report);
}

}  // namespace millrace::cli
