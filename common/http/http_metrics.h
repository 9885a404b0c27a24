// SPDX-License-Identifier: Apache-2.0
//
// The metrics of the HTTP server.
#pragma once

#include "common/telemetry/metrics.h"

namespace millrace::telemetry {

struct HttpMetrics {
    Counter& accepted = counter("millrace_telemetry_http_connections_total", "Connections accepted on the HTTP port");
    Counter& evicted =
        counter("millrace_telemetry_http_evicted_total", "Slow HTTP connections closed to make room for waiting ones");
    Counter& answered =
        counter("millrace_telemetry_http_responses_total", "HTTP responses, by status class", {{"class", "2xx"}});
    Counter& refused =
        counter("millrace_telemetry_http_responses_total", "HTTP responses, by status class", {{"class", "4xx"}});
    Counter& failed =
        counter("millrace_telemetry_http_responses_total", "HTTP responses, by status class", {{"class", "5xx"}});
    Gauge& streams = gauge("millrace_telemetry_http_followers_count", "HTTP connections that follow a stream");

    void count(int status) { (status >= 500 ? failed : status >= 400 ? refused : answered).add(); }
};

}  // namespace millrace::telemetry
