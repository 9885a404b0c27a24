// SPDX-License-Identifier: Apache-2.0
//
// The metrics of the tables of all containers of a process.
#pragma once

#include "common/telemetry/metrics.h"

namespace millrace::tables {

struct TableMetrics {
    telemetry::Counter& requests =
        telemetry::counter("millrace_segmentstore_table_requests_total", "Requests for table segments");
    telemetry::Counter& changed_keys =
        telemetry::counter("millrace_segmentstore_table_changed_keys_total", "Table keys put or removed");
    telemetry::Counter& conflicts = telemetry::counter("millrace_segmentstore_table_conflicts_total",
                                                       "Table updates refused because a condition failed");
    telemetry::Counter& cold_keys =
        telemetry::counter("millrace_segmentstore_table_cold_keys_total",
                           "Table keys looked up in the local store because they were not in memory");
    telemetry::Gauge& hot_bytes =
        telemetry::gauge("millrace_segmentstore_table_hot_bytes", "Memory held by recently used table rows");
    telemetry::Counter& checkpoints =
        telemetry::counter("millrace_segmentstore_table_checkpoints_total", "Table checkpoints completed");
    telemetry::Counter& checkpoint_bytes =
        telemetry::counter("millrace_segmentstore_table_checkpoint_bytes_total", "Bytes written by table checkpoints");
    telemetry::Counter& restored_bytes = telemetry::counter("millrace_segmentstore_table_restored_bytes_total",
                                                            "Bytes copied from table checkpoints to the local disk");
    telemetry::Counter& replayed_bytes = telemetry::counter("millrace_segmentstore_table_replayed_bytes_total",
                                                            "Bytes of table changes replayed during recovery");
    telemetry::Counter& failures = telemetry::counter("millrace_segmentstore_table_failures_total",
                                                      "Failed attempts to open, read, write or checkpoint tables");
};

}  // namespace millrace::tables
