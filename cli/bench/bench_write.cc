// SPDX-License-Identifier: Apache-2.0
//
// millrace bench write: how many events a second become durable, and how long each takes.
#include <algorithm>
#include <atomic>
#include <charconv>
#include <iterator>
#include <mutex>
#include <string>

#include "cli/bench/bench.h"
#include "common/config/units.h"
#include "server/os/clocks.h"

namespace millrace::cli {
namespace {

// At full speed, reading the clock for every event would distort the measurement.
constexpr std::uint64_t kSampleEvery = 64;
// The shortest reporting interval, because printing takes time too.
constexpr std::chrono::milliseconds kEveryMin{1};

// The client's thread records latencies, and the main thread reads them after closing the writers. The lock is taken
// once per measured event.
class WriteLatencies {
public:
    // `every_ns` is the reporting interval; 0 disables it. An interval is printed at the first acknowledgement after
    // it, or at the end of the run.
    WriteLatencies(const CommandLine& line, std::int64_t every_ns) : line_{line}, every_ns_{every_ns} {}

    void begin(std::int64_t now) {
        const std::lock_guard lock{mutex_};
        begin_ns_ = now;
    }
    void record(std::int64_t from) {
        const std::lock_guard lock{mutex_};
        const std::int64_t now = now_ns();
        while (every_ns_ > 0 && now >= begin_ns_ + (intervals_ + 1) * every_ns_) end_interval(++intervals_ * every_ns_);
        (every_ns_ > 0 ? interval_ : whole_).record(static_cast<std::uint64_t>(std::max<std::int64_t>(0, now - from)));
    }
    // Whether the output has failed, which makes the rest of the run pointless.
    bool print_failed() const { return print_failed_; }
    Histogram take() {
        const std::lock_guard lock{mutex_};
        if (interval_.count() > 0) end_interval(now_ns() - begin_ns_);
        return std::move(whole_);
    }

private:
    // REQUIRES: the caller holds the lock.
    void end_interval(std::int64_t end_ns) {
        if (print_interval(line_, static_cast<double>(end_ns) / 1e9, interval_) != kDone) print_failed_ = true;
        whole_.merge(interval_);
        interval_ = Histogram{};
    }

    const CommandLine& line_;
    const std::int64_t every_ns_;
    std::mutex mutex_;
    std::int64_t begin_ns_ = 0;
    std::int64_t intervals_ = 0;  // completed so far
    Histogram interval_;
    Histogram whole_;
    std::atomic<bool> print_failed_ = false;
};

Result<void> write_event(std::uint32_t keys, BenchWriters& writers, std::uint64_t number, std::string_view payload,
                         EventWriter::Acknowledged acknowledged) {
    const std::size_t count = writers.writers.size();
    EventWriter& writer = *writers.writers[count == 1 ? 0 : number % count];
    if (keys == 0) return writer.write_unkeyed(payload, std::move(acknowledged));
    // A multiplicative hash sends consecutive events to different keys, identically in every run.
    const auto key = static_cast<std::uint32_t>((number * 0x9E3779B97F4A7C15ull >> 16) % keys);
    // Printing a key is cheaper than the cache miss in a table of a million keys.
    char text[16] = "key-";
    const char* const end = std::to_chars(text + 4, std::end(text), key).ptr;
    return writer.write({text, static_cast<std::size_t>(end - text)}, payload, std::move(acknowledged));
}

Result<void> flush_writers(BenchWriters& writers) {
    for (const auto& writer : writers.writers) MR_TRY_VOID(writer->flush());
    return ok();
}

// A writer sets itself up on a segment when it first writes to it. Empty events cause that, and leave little data.
Result<void> warm_up(std::uint64_t events, std::uint32_t keys, BenchWriters& writers) {
    for (std::uint64_t i = 0; i < events; ++i) MR_TRY_VOID(write_event(keys, writers, i, {}, {}));
    return flush_writers(writers);
}

Result<void> write_load(const BenchArguments& arguments, const ClickEvents& events, BenchWriters& writers,
                        WriteLatencies& latencies, std::int64_t begin) {
    const bool paced = arguments.rate > 0;
    const double gap_ns = paced ? 1e9 / arguments.rate : 0;
    for (std::uint64_t i = 0; i < arguments.events && !latencies.print_failed(); ++i) {
        // Measure latency from when the event was due, even if this loop is late. Otherwise a stall would hide the
        // events that it delayed (coordinated omission).
        std::int64_t due = 0;
        if (paced) {
            due = begin + static_cast<std::int64_t>(static_cast<double>(i) * gap_ns);
            if (now_ns() < due) sleep_until_ns(due);
        }
        EventWriter::Acknowledged acknowledged;
        if (paced || i % kSampleEvery == 0) {
            const std::int64_t from = paced ? due : now_ns();
            acknowledged = [&latencies, from](const Result<void>& result) {
                if (result) latencies.record(from);
            };
        }
        MR_TRY_VOID(write_event(arguments.keys, writers, i, events[i], std::move(acknowledged)));
    }
    return ok();
}

}  // namespace

int bench_write(const CommandLine& line, const BenchWriteArguments& arguments) {
    std::int64_t every_ns = 0;
    if (!arguments.every.empty()) {
        const auto every = config::parse_duration(arguments.every, config::TimeUnit::kSeconds);
        if (!every || *every < kEveryMin) {
            return fail_usage(line,
                              Error{ErrorCode::kInvalidArgument,
                                    "--every '" + arguments.every + "' is not a time of 1ms or more, such as 1s"});
        }
        // At full speed not every event is timed.
        if (arguments.rate == 0) return fail_usage(line, Error{ErrorCode::kInvalidArgument, "--every needs a --rate"});
        every_ns = every->count();
    }
    const ClickEvents events{arguments.size, arguments.events};
    WriteLatencies latencies{line, every_ns};
    BenchWriters writers;
    if (const int code = open_writers(line, arguments, writers); code != kDone) return code;
    if (auto warm = warm_up(arguments.warm_up, arguments.keys, writers); !warm) return fail(line, warm.error());

    BenchReport report{.events = arguments.events, .bytes = arguments.events * arguments.size};
    const BenchTimer timer;
    latencies.begin(timer.begin_ns());
    if (auto written = write_load(arguments, events, writers, latencies, timer.begin_ns()); !written)
        return fail(line, written.error());
    if (auto flushed = flush_writers(writers); !flushed) return fail(line, flushed.error());
    timer.stop(report);
    for (const auto& writer : writers.writers) {
        if (auto closed = writer->close(); !closed) return fail(line, closed.error());
    }
    report.latency_ns = latencies.take();
    return latencies.print_failed() ? kFailed : print_report(line, report);
}

}  // namespace millrace::cli
