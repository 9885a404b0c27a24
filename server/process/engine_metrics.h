// SPDX-License-Identifier: Apache-2.0
//
// Metrics for the memory use of the process's key-value stores.
#pragma once

#include <memory>
#include <vector>

#include "common/keyvalue/keyvalue.h"
#include "common/telemetry/metrics.h"

namespace millrace::server {

struct EngineMetrics {
    telemetry::Gauge& cache_bytes =
        telemetry::gauge("millrace_keyvalue_cache_bytes", "Memory used by the read cache of the key-value stores");
    telemetry::Gauge& write_buffers_bytes =
        telemetry::gauge("millrace_keyvalue_write_buffers_bytes",
                         "Memory used by writes that the key-value stores have not yet flushed to their files");

    std::vector<std::weak_ptr<keyvalue::Engine>> engines{};

    void sample() {
        std::size_t cache = 0;
        std::size_t write_buffers = 0;
        for (const auto& one : engines) {
            const auto engine = one.lock();
            cache += engine ? engine->cache_bytes_used() : 0;
            write_buffers += engine ? engine->write_buffers_bytes_used() : 0;
        }
        cache_bytes.set(static_cast<double>(cache));
        write_buffers_bytes.set(static_cast<double>(write_buffers));
    }
};

}  // namespace millrace::server
