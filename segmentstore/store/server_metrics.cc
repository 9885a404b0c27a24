// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/store/server_metrics.h"

#include <string>

namespace millrace::segmentstore {

ServerMetrics::ServerMetrics()
    : connections{telemetry::gauge("millrace_segmentstore_connections_count", "Connections on the data port")},
      connections_accepted{
          telemetry::counter("millrace_segmentstore_connections_accepted_total", "Connections accepted")},
      connections_refused{telemetry::counter("millrace_segmentstore_connections_refused_total",
                                             "Connections refused because there were too many")},
      protocol_errors{telemetry::counter("millrace_segmentstore_protocol_errors_total",
                                         "Connections closed because the peer violated the protocol")},
      frames_received{telemetry::counter("millrace_segmentstore_frames_received_total", "Frames received")},
      throttled{telemetry::counter("millrace_segmentstore_appends_braked_total",
                                   "Appends throttled because too much data was uncommitted")},
      waiting_reads{
          telemetry::gauge("millrace_segmentstore_waiting_reads_count", "Reads that are waiting or being served")},
      cache_bytes{telemetry::gauge("millrace_segmentstore_cache_bytes", "Memory used by the read cache")},
      containers_halted{telemetry::gauge("millrace_segmentstore_containers_halted_count",
                                         "Containers halted because their data is damaged")},
      admitted_bytes{telemetry::gauge("millrace_segmentstore_admitted_bytes", "Bytes admitted but not yet committed")},
      admitted_bytes_max{telemetry::gauge("millrace_segmentstore_admitted_max_bytes",
                                          "Limit on bytes admitted but not yet committed")},
      received_bytes_{
          telemetry::counter("millrace_segmentstore_received_bytes_total", "Bytes received on the data port")},
      sent_bytes_{telemetry::counter("millrace_segmentstore_sent_bytes_total", "Bytes sent on the data port")},
      budget_waits_{telemetry::counter("millrace_segmentstore_receive_memory_waits_total",
                                       "Frames that had to wait for receive memory")},
      budget_bytes_{telemetry::gauge("millrace_segmentstore_receive_memory_bytes",
                                     "Receive memory in use, excluding each connection's base buffer")},
      budget_bytes_max_{telemetry::gauge("millrace_segmentstore_receive_memory_max_bytes",
                                         "Limit on receive memory, excluding each connection's base buffer")},
      queued_bytes_{telemetry::gauge("millrace_segmentstore_unsent_bytes", "Bytes waiting to be sent")},
      idle_buffer_bytes_{
          telemetry::gauge("millrace_segmentstore_idle_buffer_bytes", "Bytes of receive buffers kept for reuse")} {
    constexpr std::array kRefusals{"no_token", "invalid", "expired", "denied", "not_a_node", "expelled", "evicted"};
    static_assert(kRefusals.size() == std::tuple_size_v<decltype(refusals_)>);
    for (std::size_t i = 0; i < kRefusals.size(); ++i) {
        refusals_[i] = &telemetry::counter("millrace_segmentstore_access_refused_total",
                                           "Requests and connections refused for lack of a valid token",
                                           {{"reason", kRefusals[i]}});
    }
    for (std::size_t i = 0; i < transport::kEndReasons; ++i) {
        connections_ended_[i] =
            &telemetry::counter("millrace_segmentstore_connections_ended_total", "Connections that ended, by reason",
                                {{"reason", std::string{transport::to_string(static_cast<transport::EndReason>(i))}}});
    }
}

void ServerMetrics::count(std::span<const transport::ConnectionCounters> loops, const MemoryBudget& received,
                          std::size_t idle_buffer_bytes) {
    transport::ConnectionCounters now;
    for (const transport::ConnectionCounters& one : loops) {
        for (std::size_t i = 0; i < transport::kEndReasons; ++i) now.ended[i] += one.ended[i];
        now.received_bytes += one.received_bytes;
        now.sent_bytes += one.sent_bytes;
        now.budget_waits += one.budget_waits;
        now.queued_bytes += one.queued_bytes;
    }
    for (std::size_t i = 0; i < transport::kEndReasons; ++i)
        connections_ended_[i]->add(now.ended[i] - counted_.ended[i]);
    received_bytes_.add(now.received_bytes - counted_.received_bytes);
    sent_bytes_.add(now.sent_bytes - counted_.sent_bytes);
    budget_waits_.add(now.budget_waits - counted_.budget_waits);
    budget_bytes_.set(static_cast<double>(received.taken()));
    budget_bytes_max_.set(static_cast<double>(received.bytes_max()));
    queued_bytes_.set(static_cast<double>(now.queued_bytes));
    idle_buffer_bytes_.set(static_cast<double>(idle_buffer_bytes));
    counted_ = now;
}

}  // namespace millrace::segmentstore
