// SPDX-License-Identifier: Apache-2.0
//
// Log lines: a stable event phrase and key=value context, on stderr. Levels: error (data or service is at risk, and an
// operator should act), warn (unusual but handled), info (state changes), debug (per request). Per-append lines must
// use debug.
//
//     MR_LOG_INFO("journal opened", {"directory", directory}, {"files", files});
//
// Each call site is rate-limited (Site). A server writes in the background (log_writer.h), so a slow stderr blocks no
// caller. The log redacts values whose keys mention passwords, tokens or secrets. Any thread.
#pragma once

#include <atomic>
#include <chrono>
#include <concepts>
#include <cstdint>
#include <functional>
#include <initializer_list>
#include <string>
#include <string_view>

#include "common/base/error.h"
#include "common/telemetry/rate_limit.h"

namespace millrace::log_line {

enum class Level : std::uint8_t { kDebug, kInfo, kWarn, kError };

struct Field {
    Field(std::string_view k, std::string_view v) : key{k}, value{v} {}
    Field(std::string_view k, const char* v) : key{k}, value{v} {}
    Field(std::string_view k, const std::string& v) : key{k}, value{v} {}
    Field(std::string_view k, std::string&& v) : key{k}, value{std::move(v)} {}
    Field(std::string_view k, const Error& v) : key{k}, value{v.to_string()} {}
    Field(std::string_view k, bool v) : key{k}, value{v ? "true" : "false"} {}
    Field(std::string_view k, double v);  // the shortest form that parses back to the same value
    template <std::integral N>
        requires(!std::same_as<N, bool>)
    Field(std::string_view k, N v) : key{k}, value{std::to_string(v)} {}

    std::string_view key;
    std::string value;
};

// A call site that logs. It writes at most kLinesMax lines per kPeriod (debug lines are unlimited) and counts the
// rest. Its next line reports the count as lines_dropped=N. If no line follows, a separate line reports the count after
// the period.
struct Site {
    static constexpr std::chrono::seconds kPeriod{10};
    static constexpr std::uint32_t kLinesMax = 100;

    const Level level;
    const std::string_view event;

    // The log writer owns these fields and guards them with its lock.
    RateLimit limit{kPeriod, kLinesMax};
    bool listed = false;  // in the list of sites that have dropped lines
};

void write(Site& site, std::initializer_list<Field> fields);

namespace detail {
inline constinit std::atomic<Level> lowest_level{Level::kInfo};
}
inline bool enabled(Level level) { return level >= detail::lowest_level.load(std::memory_order_relaxed); }
void set_level(Level level);
// Registers the log's metrics before the first line is written.
void describe_metrics();

// A test hook that receives every enabled line, before rate limiting, on the logging thread. It must not log. Remove it
// (pass an empty function) only while no thread is logging. A simulation has its own hook (common/runtime/rare.h).
using Observer = std::function<void(Level level, std::string_view line)>;
void set_log_observer(Observer observer);

}  // namespace millrace::log_line

#define MR_LOG_AT(level_, event_, ...)                                                                        \
    do {                                                                                                      \
        if (::millrace::log_line::enabled(::millrace::log_line::Level::level_)) {                             \
            static constinit ::millrace::log_line::Site mr_site{.level = ::millrace::log_line::Level::level_, \
                                                                .event = event_};                             \
            ::millrace::log_line::write(mr_site, {__VA_ARGS__});                                              \
        }                                                                                                     \
    } while (false)
#define MR_LOG_DEBUG(event_, ...) MR_LOG_AT(kDebug, event_, __VA_ARGS__)
#define MR_LOG_INFO(event_, ...) MR_LOG_AT(kInfo, event_, __VA_ARGS__)
#define MR_LOG_WARN(event_, ...) MR_LOG_AT(kWarn, event_, __VA_ARGS__)
#define MR_LOG_ERROR(event_, ...) MR_LOG_AT(kError, event_, __VA_ARGS__)
