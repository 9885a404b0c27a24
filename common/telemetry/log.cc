// SPDX-License-Identifier: Apache-2.0
#include "common/telemetry/log.h"

#include <array>
#include <csignal>
#include <ctime>
#include <memory>
#include <mutex>
#include <utility>

#include <spdlog/details/os.h>
#include <spdlog/logger.h>
#include <spdlog/sinks/stdout_sinks.h>

#include "common/runtime/rare.h"
#include "common/telemetry/json_line.h"
#include "common/telemetry/log_format.h"
#include "common/telemetry/log_queue.h"
#include "common/telemetry/log_writer.h"
#include "common/telemetry/metrics.h"
#include "common/telemetry/thread_log.h"

namespace millrace::log_line {

namespace {

spdlog::level::level_enum spdlog_level(Level level) {
    switch (level) {
        case Level::kDebug:
            return spdlog::level::debug;
        case Level::kInfo:
            return spdlog::level::info;
        case Level::kWarn:
            return spdlog::level::warn;
        case Level::kError:
            return spdlog::level::err;
    }
    return spdlog::level::err;
}

std::unique_ptr<spdlog::logger> make_stderr_logger() {
    auto made = std::make_unique<spdlog::logger>("millrace", std::make_shared<spdlog::sinks::stderr_sink_mt>());
    made->set_pattern("%v");
    made->set_level(spdlog::level::trace);  // enabled() does the filtering
    made->flush_on(spdlog::level::trace);
    return made;
}

// The process's log and its metrics.
struct Log {
    const std::unique_ptr<spdlog::logger> to_stderr = make_stderr_logger();
    std::atomic<bool> as_json{false};
    LogQueue queue{{.bytes_max = kQueueBytesMax,
                    .error_reserve_bytes = kErrorReserveBytes,
                    .write = [this](Level level, std::int64_t wall_ns, const std::string& line) {
                        const std::int64_t wall_ms = wall_ns / 1'000'000;
                        const std::string text = as_json ? telemetry::log_line_as_json(wall_ms, line)
                                                         : telemetry::utc_text(wall_ms) + " " + line;
                        to_stderr->log(spdlog_level(level), spdlog::string_view_t{text.data(), text.size()});
                    }}};
    std::array<telemetry::Counter*, 4> lines{};
    telemetry::Gauge& repeats =
        telemetry::sampled_counter("millrace_telemetry_log_dropped_total", "Log lines dropped", {{"why", "repeated"}});
    telemetry::Gauge& overflow = telemetry::sampled_counter("millrace_telemetry_log_dropped_total", "Log lines dropped",
                                                            {{"why", "slow_stderr"}});
    telemetry::ScrapeHook count_dropped{[this] {
        const LogQueueCounts now = queue.counts();
        repeats.set(static_cast<double>(now.repeats_dropped));
        overflow.set(static_cast<double>(now.overflow_dropped));
    }};

    std::mutex observer_mutex;
    std::shared_ptr<const Observer> observer;
    std::atomic<bool> observed{false};

    Log() {
        for (const Level level : {Level::kDebug, Level::kInfo, Level::kWarn, Level::kError}) {
            lines[static_cast<std::size_t>(level)] =
                &telemetry::counter("millrace_telemetry_log_lines_total", "Log lines, including dropped ones",
                                    {{"level", std::string{to_string(level)}}});
        }
    }
};

// Never destroyed, because other destructors may log.
Log& process_log() {
    static auto* const instance = new Log;
    return *instance;
}

// A failed invariant calls abort(), and the lines just before it matter most. The SIGABRT handler therefore waits up to
// 200 ms for the queue to drain. It must stay async-signal-safe.
LogQueue* queue_at_abort = nullptr;
void wait_for_lines_at_abort(int) {
    for (int i = 0; i < 100 && !queue_at_abort->idle(); ++i) {
        const timespec pause{.tv_sec = 0, .tv_nsec = 2'000'000};
        ::nanosleep(&pause, nullptr);
    }
    // Raise the signal again: if it did not come from abort(), the process would otherwise continue.
    std::signal(SIGABRT, SIG_DFL);
    std::raise(SIGABRT);
}

void notify_observer(Log& log, Level level, const std::string& line) {
    std::shared_ptr<const Observer> observer;
    {
        const std::lock_guard lock{log.observer_mutex};
        observer = log.observer;
    }
    if (observer && *observer) (*observer)(level, line);
}

}  // namespace

Observer& thread_observer() {
    thread_local Observer observer;
    return observer;
}

void write(Site& site, std::initializer_list<Field> fields) {
    std::string line = format(site.level, site.event, fields);
    // A simulated test fails on errors that it did not expect.
    if (site.level == Level::kError && simulation_hook != nullptr) simulation_hook->error_line(line);
    if (const Observer& own = thread_observer()) return own(site.level, line);
    Log& log = process_log();
    if (log.observed.load(std::memory_order_acquire)) notify_observer(log, site.level, line);
    log.lines[static_cast<std::size_t>(site.level)]->add();
    const auto now = spdlog::details::os::now().time_since_epoch();
    log.queue.add(site, std::chrono::duration_cast<std::chrono::nanoseconds>(now).count(), std::move(line));
}

void set_level(Level level) { detail::lowest_level.store(level, std::memory_order_relaxed); }

void describe_metrics() { (void)process_log(); }

void set_log_observer(Observer observer) {
    Log& log = process_log();
    const std::lock_guard lock{log.observer_mutex};
    log.observed.store(observer != nullptr, std::memory_order_release);
    log.observer = observer ? std::make_shared<const Observer>(std::move(observer)) : nullptr;
}

void write_as_json() { process_log().as_json = true; }

void write_in_background(BlockingPool& pool) {
    LogQueue& queue = process_log().queue;
    queue.start(pool);
    // Do not replace a handler that a sanitizer or a test has installed.
    const auto before = std::signal(SIGABRT, SIG_DFL);
    if (before == SIG_DFL) {
        queue_at_abort = &queue;
        std::signal(SIGABRT, wait_for_lines_at_abort);
    } else {
        std::signal(SIGABRT, before);
    }
}

bool flush(std::chrono::milliseconds max_wait) { return process_log().queue.flush(max_wait); }

bool stop_background(std::chrono::milliseconds max_wait) {
    if (!process_log().queue.stop(max_wait)) return false;
    if (queue_at_abort != nullptr) std::signal(SIGABRT, SIG_DFL);
    queue_at_abort = nullptr;
    return true;
}

}  // namespace millrace::log_line
