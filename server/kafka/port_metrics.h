// SPDX-License-Identifier: Apache-2.0
//
// The Kafka port keeps these metrics. Any thread.
#pragma once

#include <map>
#include <string>

#include "common/kafka/messages/calls.h"
#include "common/kafka/messages/codes.h"
#include "common/telemetry/metrics.h"

namespace millrace::kafka::port {

struct PortMetrics {
    PortMetrics() {
        for (const CallInfo& info : calls()) {
            durations[info.call] = &telemetry::histogram("millrace_kafka_request_seconds",
                                                         "Time to answer a request on the Kafka port, including waits",
                                                         {{"call", std::string{info.name}}});
        }
    }

    static void count_error(Call call, Code code) {
        telemetry::counter("millrace_kafka_errors_total", "Error codes in the replies of the Kafka port",
                           {{"call", std::string{to_string(call)}}, {"code", to_string(code)}})
            .add();
    }

    std::map<Call, telemetry::Histogram*> durations;
    telemetry::Gauge& connections =
        telemetry::gauge("millrace_kafka_connections_count", "Open connections on the Kafka port");
    telemetry::Counter& produced_records =
        telemetry::counter("millrace_kafka_produced_records_total", "Records admitted from Kafka's producers");
    telemetry::Counter& produced_bytes =
        telemetry::counter("millrace_kafka_produced_bytes_total", "Size of their batches, as they were sent");
    telemetry::Counter& duplicates =
        telemetry::counter("millrace_kafka_duplicate_batches_total",
                           "Batches that an idempotent producer repeated, and that were stored once");
    telemetry::Counter& fetched_bytes =
        telemetry::counter("millrace_kafka_fetched_bytes_total", "Size of the batches sent to Kafka's consumers");
};

}  // namespace millrace::kafka::port
