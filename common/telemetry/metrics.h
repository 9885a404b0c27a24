// SPDX-License-Identifier: Apache-2.0
//
// The metrics of the process, rendered in Prometheus' text format. Names are millrace_<room>_<what>_<unit>, with the
// unit "total" last for counters: millrace_segmentstore_append_bytes_total. Labels are bounded: a container id, never a
// segment. Counting takes no lock and contends with no other thread. Metrics live as long as the process; create them
// once and keep the references, ideally in a struct <Class>Metrics that the class owns. Any thread.
#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <limits>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "common/telemetry/cells.h"

namespace millrace::telemetry {

using Labels = std::map<std::string, std::string>;

class Counter {
public:
    void add(std::uint64_t amount = 1) {
        const unsigned slot = detail::slot();
        detail::add_to(cells_.of(slot).value, amount, slot);
    }
    std::uint64_t value() const;

private:
    struct alignas(64) Cell {
        std::atomic<std::uint64_t> value{0};
    };
    detail::Cells<Cell> cells_;
};

// A value that can rise and fall. Avoid it on hot paths that several threads share.
class Gauge {
public:
    // Pass this to set() while the value is unknown. render() then omits the gauge.
    static constexpr double kNotKnown = std::numeric_limits<double>::quiet_NaN();

    void set(double value) { value_.store(value, std::memory_order_relaxed); }
    void add(double amount) { value_.fetch_add(amount, std::memory_order_relaxed); }
    double value() const { return value_.load(std::memory_order_relaxed); }

private:
    std::atomic<double> value_{0};
};

// Counts values in fixed buckets.
class Histogram {
public:
    static constexpr std::size_t kBoundsMax = 31;

    // `bounds` holds at most kBoundsMax ascending values. The histogram adds a final, unbounded bucket.
    explicit Histogram(std::vector<double> bounds);
    void observe(double value);

    struct Snapshot {
        std::vector<std::uint64_t> counts;  // per bucket, not cumulative; has one more entry than the bounds
        double sum = 0;
    };
    Snapshot snapshot() const;
    const std::vector<double>& bounds() const { return bounds_; }

private:
    struct alignas(64) Cell {
        std::array<std::atomic<std::uint64_t>, kBoundsMax + 1> counts{};
        std::atomic<double> sum{0};
    };
    const std::vector<double> bounds_;
    detail::Cells<Cell> cells_;
};

// 10 us to 100 s, three buckets per decade.
const std::vector<double>& duration_bounds();

// The same name and labels give the same object. A family has at most kSeriesMax label sets. Further sets share one
// series, in which every label is "other".
inline constexpr std::size_t kSeriesMax = 10'000;
Counter& counter(const std::string& name, const std::string& help, const Labels& labels = {});
Gauge& gauge(const std::string& name, const std::string& help, const Labels& labels = {});
// A counter that is kept elsewhere, such as by the kernel, and copied from there.
Gauge& sampled_counter(const std::string& name, const std::string& help, const Labels& labels = {});
// For durations in seconds, omit `bounds`.
Histogram& histogram(const std::string& name, const std::string& help, const Labels& labels = {},
                     const std::vector<double>& bounds = {});

// Replaces all series of a family of gauges whose label sets come and go. No other function may name that family.
// Where several parts of a server fill one family, each replaces only the series of its own `part`.
void replace_gauges(const std::string& name, const std::string& help,
                    const std::vector<std::pair<Labels, double>>& values, int part = 0);

// Counts errors by code. A code's series appears with its first error.
class ErrorCounters {
public:
    // `name` is the metric's name, such as "millrace_controller_errors_total".
    ErrorCounters(std::string name, std::string help, Labels labels = {});
    void count(ErrorCode code);

private:
    static constexpr std::size_t kCodes = 32;
    const std::string name_;
    const std::string help_;
    const Labels labels_;
    std::array<std::atomic<Counter*>, kCodes> counters_{};
};

// Runs `refresh` at the start of each render(), on the rendering thread, for as long as this object lives. Use it for
// gauges that are too costly to keep up to date. `refresh` must not render, or create or destroy a ScrapeHook.
class [[nodiscard]] ScrapeHook {
public:
    explicit ScrapeHook(std::function<void()> refresh);
    ScrapeHook(const ScrapeHook&) = delete;
    ScrapeHook& operator=(const ScrapeHook&) = delete;
    // Waits for a refresh that is running.
    ~ScrapeHook();

private:
    const std::function<void()> refresh_;
};

// Renders all metrics in Prometheus' text exposition format 0.0.4, sorted by name and labels.
std::string render();

struct MetricAbout {
    std::string name;
    std::string type;                 // "counter", "gauge", "histogram"
    std::vector<std::string> labels;  // the label names
    std::string help;
};
// Returns every metric family created so far, sorted by name.
std::vector<MetricAbout> all_metrics();

}  // namespace millrace::telemetry
