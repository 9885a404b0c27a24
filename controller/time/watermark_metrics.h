// SPDX-License-Identifier: Apache-2.0
//
// The controller's metrics for watermarks.
#pragma once

#include "common/telemetry/metrics.h"

namespace millrace::controller::time {

struct WatermarkMetrics {
    telemetry::Counter& written =
        telemetry::counter("millrace_controller_watermarks_written_total", "Watermarks written");
    telemetry::Counter& timeouts =
        telemetry::counter("millrace_controller_watermarks_writer_timeouts_total",
                           "Writers that no longer hold watermarks back, because their time stood still for too long");
    telemetry::Counter& failures =
        telemetry::counter("millrace_controller_watermarks_failures_total",
                           "Failed attempts to write a watermark; each is retried in the next period");
};

}  // namespace millrace::controller::time
