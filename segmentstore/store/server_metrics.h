// SPDX-License-Identifier: Apache-2.0
//
// Metrics of the store's data port. Every label has a bounded set of values.
#pragma once

#include <array>
#include <span>

#include "common/telemetry/metrics.h"
#include "common/transport/connection_options.h"

namespace millrace::segmentstore {

// Why the data port refuses a request or a connection when security is on.
enum class Refusal : std::uint8_t { kNoToken, kInvalid, kExpired, kDenied, kNotANode, kExpelled, kEvicted };

struct ServerMetrics {
    ServerMetrics();

    telemetry::Counter& refused(Refusal reason) { return *refusals_[static_cast<std::size_t>(reason)]; }

    telemetry::Gauge& connections;
    telemetry::Counter& connections_accepted;
    telemetry::Counter& connections_refused;
    telemetry::Counter& protocol_errors;
    telemetry::Counter& frames_received;
    telemetry::Counter& throttled;
    telemetry::Gauge& waiting_reads;
    telemetry::Gauge& cache_bytes;
    telemetry::Gauge& containers_halted;
    telemetry::Gauge& admitted_bytes;
    telemetry::Gauge& admitted_bytes_max;
    telemetry::Gauge& log_full =
        telemetry::gauge("millrace_segmentstore_log_full_state", "1 while appends wait because the log has no room");
    telemetry::Gauge& unreadable_objects = telemetry::gauge("millrace_segmentstore_unreadable_objects_state",
                                                            "1 while long-term storage refuses to read some objects");
    telemetry::ErrorCounters errors{"millrace_segmentstore_errors_total",
                                    "Errors that closed a connection or stopped the store, by error code"};

    // Adds the transport's counts since the last call to the metrics. `loops` has the counters of each event loop.
    void count(std::span<const transport::ConnectionCounters> loops, const MemoryBudget& received,
               std::size_t idle_buffer_bytes);

private:
    std::array<telemetry::Counter*, 7> refusals_{};
    std::array<telemetry::Counter*, transport::kEndReasons> connections_ended_{};
    telemetry::Counter& received_bytes_;
    telemetry::Counter& sent_bytes_;
    telemetry::Counter& budget_waits_;
    telemetry::Gauge& budget_bytes_;
    telemetry::Gauge& budget_bytes_max_;
    telemetry::Gauge& queued_bytes_;
    telemetry::Gauge& idle_buffer_bytes_;
    transport::ConnectionCounters counted_;
};

}  // namespace millrace::segmentstore
