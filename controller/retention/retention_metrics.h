// SPDX-License-Identifier: Apache-2.0
//
// The controller's metrics for retention.
#pragma once

#include "common/telemetry/metrics.h"

namespace millrace::controller::retention {

struct RetentionMetrics {
    telemetry::Counter& cuts =
        telemetry::counter("millrace_controller_retention_cuts_total",
                           "Stream cuts recorded at the tails of streams as future truncation points");
    telemetry::Counter& truncations = telemetry::counter("millrace_controller_retention_truncations_total",
                                                         "Truncations started by retention policies");
    telemetry::Counter& checks = telemetry::counter("millrace_controller_retention_checks_total",
                                                    "Retention checks of single streams; idle streams need none");
    telemetry::Counter& failures = telemetry::counter("millrace_controller_retention_failures_total",
                                                      "Failed retention checks; each is retried in the next period");
    telemetry::Gauge& streams = telemetry::gauge("millrace_controller_retention_streams_count",
                                                 "Streams that had a retention policy in the last period");
    telemetry::Gauge& kept_for_readers = telemetry::gauge(
        "millrace_controller_retention_kept_for_readers_count",
        "Streams that keep events beyond their retention policy because a reader group has not read them");
    telemetry::Gauge& round_seconds =
        telemetry::gauge("millrace_controller_retention_round_seconds",
                         "Duration of the last round of retention checks over all streams");
};

}  // namespace millrace::controller::retention
