// SPDX-License-Identifier: Apache-2.0
//
// Metrics for the memory use of the process's key-value stores.
#pragma once

#include "common/keyvalue/keyvalue.h"
#include "common/telemetry/metrics.h"

namespace millrace::server {

struct EngineMetrics {
    telemetry::Gauge& cache_bytes =
        telemetry::gauge("millrace_keyvalue_cache_bytes", "Memory used by the read cache of the key-value stores");
    telemetry::Gauge& write_buffers_bytes =
        telemetry::gauge("millrace_keyvalue_write_buffers_bytes",
                         "Memory used by writes that the key-value stores have not yet flushed to their files");

    void sample(const keyvalue::Engine& engine) {
        cache_bytes.set(static_cast<double>(engine.cache_bytes_used()));
        write_buffers_bytes.set(static_cast<double>(engine.write_buffers_bytes_used()));
    }
};

}  // namespace millrace::server
