// SPDX-License-Identifier: Apache-2.0
//
// The metrics of requests to S3.
#pragma once

#include "common/telemetry/metrics.h"

namespace millrace::storage::s3 {

struct S3Metrics {
    static telemetry::Counter& requests(const std::string& method) {
        return telemetry::counter("millrace_storage_s3_requests_total", "Requests sent to S3, retries included",
                                  {{"method", method}});
    }

    telemetry::Counter& gets = requests("GET");
    telemetry::Counter& retries =
        telemetry::counter("millrace_storage_s3_retries_total", "Requests to S3 that were repeated after a failure");
    telemetry::Counter& failures = telemetry::counter("millrace_storage_s3_failures_total",
                                                      "Calls to S3 that were refused, or that failed in every attempt");
    telemetry::Counter& sent = telemetry::counter("millrace_storage_s3_sent_bytes_total",
                                                  "Bytes in the bodies of the requests that S3 accepted");
    telemetry::Counter& received =
        telemetry::counter("millrace_storage_s3_received_bytes_total", "Bytes in the bodies of S3's replies");
    telemetry::Histogram& seconds = telemetry::histogram("millrace_storage_s3_request_seconds",
                                                         "Time from sending a request to S3 to the end of its reply");
};

}  // namespace millrace::storage::s3
