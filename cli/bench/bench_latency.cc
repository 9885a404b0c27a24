// SPDX-License-Identifier: Apache-2.0
//
// millrace bench latency: measures the latency of one event when no other is in flight.
#include <algorithm>
#include <atomic>
#include <condition_variable>
#include <mutex>
#include <optional>
#include <string>

#include "cli/bench/bench.h"
#include "cli/bench/bench_end_to_end.h"
#include "server/os/clocks.h"

namespace millrace::cli {
namespace {

// Each writer has at most one event outstanding. Without a rate, the acknowledgement callback writes the next event on
// the client's thread, so that the measurement includes none of the benchmark's own wake-ups.
class LatencyRun {
public:
    LatencyRun(const BenchArguments& arguments, const BenchLoad& load, BenchWriters& writers)
        : arguments_{arguments}, load_{load}, writers_{writers}, busy_(writers.writers.size(), false) {}

    Result<void> closed_loop() {
        for (std::size_t writer = 0; writer < writers_.writers.size(); ++writer) {
            {
                const std::lock_guard lock{mutex_};
                if (sent_ == arguments_.events) break;
                ++sent_;
                busy_[writer] = true;
            }
            send_and_continue(writer);
        }
        return wait_for_all();
    }

    Result<void> open_loop() {
        const double gap_ns = 1e9 / arguments_.rate;
        const std::int64_t begin = now_ns();
        for (std::uint64_t i = 0; i < arguments_.events; ++i) {
            const std::int64_t due = begin + static_cast<std::int64_t>(static_cast<double>(i) * gap_ns);
            if (now_ns() < due) sleep_until_ns(due);
            const std::size_t writer = i % writers_.writers.size();
            {
                std::unique_lock lock{mutex_};
                changed_.wait(lock, [&] { return !busy_[writer] || error_; });
                if (error_) break;
                busy_[writer] = true;
            }
            const auto written = write(writer, i, [this, writer, due](const Result<void>& result) {
                const std::lock_guard lock{mutex_};
                note(result, due);
                busy_[writer] = false;
                changed_.notify_all();
            });
            if (!written) return written.error();
        }
        return wait_for_all();
    }

    Histogram take() {
        const std::lock_guard lock{mutex_};
        return std::move(histogram_);
    }

private:
    Result<void> write(std::size_t writer, std::uint64_t key, EventWriter::Acknowledged acknowledged) {
        const std::string_view event = load_.events[written_++];
        EventWriter& to = *writers_.writers[writer];
        if (load_.keys.empty()) return to.write_unkeyed(event, std::move(acknowledged));
        return to.write(load_.keys[key % load_.keys.size()], event, std::move(acknowledged));
    }

    // The caller has counted the event in sent_.
    void send_and_continue(std::size_t writer) {
        const std::int64_t from = now_ns();
        const auto written = write(writer, writer, [this, writer, from](const Result<void>& result) {
            {
                const std::lock_guard lock{mutex_};
                note(result, from);
                if (error_ || sent_ == arguments_.events) {
                    busy_[writer] = false;
                    changed_.notify_all();
                    return;
                }
                ++sent_;
            }
            send_and_continue(writer);
        });
        if (!written) {
            const std::lock_guard lock{mutex_};
            if (!error_) error_ = written.error();
            busy_[writer] = false;
            changed_.notify_all();
        }
    }

    // REQUIRES: the caller holds the lock.
    void note(const Result<void>& result, std::int64_t from) {
        if (result) {
            histogram_.record(static_cast<std::uint64_t>(std::max<std::int64_t>(0, now_ns() - from)));
        } else if (!error_) {
            error_ = result.error();
        }
    }

    Result<void> wait_for_all() {
        std::unique_lock lock{mutex_};
        changed_.wait(lock, [&] { return std::ranges::find(busy_, true) == busy_.end(); });
        if (error_) return *error_;
        return ok();
    }

    const BenchArguments& arguments_;
    const BenchLoad& load_;
    BenchWriters& writers_;

    // Shared between this thread and the client's.
    std::atomic<std::uint64_t> written_ = 0;
    std::mutex mutex_;
    std::condition_variable changed_;
    std::uint64_t sent_ = 0;
    std::vector<bool> busy_;  // per writer: whether an event is outstanding
    std::optional<Error> error_;
    Histogram histogram_;
};

}  // namespace

int bench_end_to_end(const CommandLine& line, const BenchArguments& arguments) {
    const BenchLoad load = make_load(arguments);
    BenchWriters writers;
    if (const int code = open_writers(line, arguments, writers); code != kDone) return code;
    BenchReport report{.events = arguments.events, .bytes = arguments.events * arguments.size};
    const BenchTimer timer;
    if (auto measured = measure_end_to_end(arguments, load, writers, report); !measured)
        return fail(line, measured.error());
    timer.stop(report);
    return print_report(line, report);
}

int bench_blocking_latency(const CommandLine& line, const BenchArguments& arguments) {
    const BenchLoad load = make_load(arguments);
    BenchWriters writers;
    if (const int code = open_writers(line, arguments, writers); code != kDone) return code;
    EventWriter& writer = *writers.writers.front();
    const auto write_and_wait = [&](std::uint64_t event) -> Result<void> {
        if (!load.keys.empty()) return writer.write_and_wait(load.keys[event % load.keys.size()], load.events[event]);
        MR_TRY_VOID(writer.write_unkeyed(load.events[event], {}));
        return writer.flush();
    };
    BenchReport report{.events = arguments.events, .bytes = arguments.events * arguments.size};
    Histogram latencies;
    const BenchTimer timer;
    for (std::uint64_t i = 0; i < arguments.events; ++i) {
        const std::int64_t from = now_ns();
        if (const auto stored = write_and_wait(i); !stored) return fail(line, stored.error());
        latencies.record(static_cast<std::uint64_t>(now_ns() - from));
    }
    timer.stop(report);
    if (const auto closed = writer.close(); !closed) return fail(line, closed.error());
    report.latency_ns = std::move(latencies);
    return print_report(line, report);
}

int bench_latency(const CommandLine& line, const BenchArguments& arguments) {
    const BenchLoad load = make_load(arguments);
    BenchWriters writers;
    if (const int code = open_writers(line, arguments, writers); code != kDone) return code;
    LatencyRun run{arguments, load, writers};
    BenchReport report{.events = arguments.events, .bytes = arguments.events * arguments.size};
    const BenchTimer timer;
    const auto result = arguments.rate > 0 ? run.open_loop() : run.closed_loop();
    timer.stop(report);
    // Close the writers first, because their callbacks point into `run`.
    for (const auto& writer : writers.writers) {
        if (auto closed = writer->close(); !closed && result) {
            writers.abandon();
            return fail(line, closed.error());
        }
    }
    writers.abandon();
    if (!result) return fail(line, result.error());
    report.latency_ns = run.take();
    return print_report(line, report);
}

}  // namespace millrace::cli
