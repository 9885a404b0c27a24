// SPDX-License-Identifier: Apache-2.0
//
// The controller's metrics for automatic scaling.
#pragma once

#include <array>
#include <string>

#include "common/telemetry/metrics.h"
#include "controller/scaling/load_history.h"

namespace millrace::controller::scaling {

struct ScalingMetrics {
    telemetry::Counter& splits =
        telemetry::counter("millrace_controller_scaling_splits_total", "Segments that automatic scaling has split");
    telemetry::Counter& merges = telemetry::counter("millrace_controller_scaling_merges_total",
                                                    "Segments that automatic scaling has made by merging others");
    telemetry::Counter& failures =
        telemetry::counter("millrace_controller_scaling_failures_total",
                           "Failed attempts to read or scale a stream; the controller retries them");
    telemetry::Gauge& hot_keys =
        telemetry::gauge("millrace_controller_scaling_hot_keys_count",
                         "Segments that stay above their target because one routing key has nearly all of their load");
};

// The newest column of a stream's heatmap. The series disappear with this object.
class StreamMetrics {
public:
    // Series cost memory here and in Prometheus, so only this many streams export series at a time.
    static constexpr std::size_t kStreamsMax = 100;
    static constexpr std::size_t kKeyRanges = 8;

    explicit StreamMetrics(const std::string& stream);
    StreamMetrics(const StreamMetrics&) = delete;
    StreamMetrics& operator=(const StreamMetrics&) = delete;
    ~StreamMetrics();

    void show(const Bands& segments, double highest_load);

private:
    telemetry::Gauge& segments_;
    telemetry::Gauge& highest_load_;
    std::array<telemetry::Gauge*, kKeyRanges> events_{};
    std::array<telemetry::Gauge*, kKeyRanges> bytes_{};
};

}  // namespace millrace::controller::scaling
