// SPDX-License-Identifier: Apache-2.0
//
// A container's metrics.
#pragma once

#include "common/model/ids.h"
#include "common/telemetry/metrics.h"

namespace millrace::container {

struct ContainerMetrics {
    explicit ContainerMetrics(ContainerId id);

    telemetry::Counter& appended_events;  // counts committed events only
    telemetry::Counter& appended_bytes;
    telemetry::Histogram& append_seconds;  // the time from admission to commit
    telemetry::Counter& read_bytes_cache;
    telemetry::Counter& read_bytes_log;
    telemetry::Counter& read_bytes_storage;
    telemetry::Gauge& segments;
    telemetry::Gauge& full;
    telemetry::Counter& tiered_bytes;
    telemetry::Counter& tiering_failures;
    telemetry::Gauge& untiered_bytes;  // log bytes, including entry overhead
    telemetry::Gauge& storage_live_bytes;
    telemetry::Gauge& storage_dead_bytes;
    telemetry::Gauge& storage_stored_bytes;
    telemetry::Counter& compacted_bytes;
    telemetry::Counter& compaction_failures;
    telemetry::Counter& scrubbed_bytes;
    telemetry::Gauge& damaged_objects;
};

}  // namespace millrace::container
