// SPDX-License-Identifier: Apache-2.0
//
// The metrics of a server's TLS credentials.
#pragma once

#include "common/telemetry/metrics.h"

namespace millrace::server {

struct SecurityMetrics {
    telemetry::Gauge& certificate_expiry = expiry("server");
    telemetry::Gauge& authority_expiry = expiry("authority");

private:
    static telemetry::Gauge& expiry(const char* of) {
        return telemetry::gauge("millrace_tls_certificate_expiry_seconds",
                                "When the server's certificate or its last authority expires, in seconds since 1970",
                                {{"certificate", of}});
    }
};

}  // namespace millrace::server
