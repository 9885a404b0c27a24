// SPDX-License-Identifier: Apache-2.0
//
// Health endpoints compatible with Pravega's (its shared/health-bindings), for existing probes, charts and scripts.
// Each endpoint returns one JSON value. Probes can also use the status code: readiness returns 503 until the process
// accepts requests, and liveness returns 503 when only a restart can help.
// Thread rule: the same as the HTTP server's.
#pragma once

#include <functional>
#include <map>
#include <string>

#include "common/http/health.h"
#include "common/http/http_server.h"

namespace millrace::telemetry {

// Adds /ping, /v1/health and its subpaths. `health` returns the current state and must outlive the server.
void add_probe_pages(std::map<std::string, HttpServer::Handler>& pages, const std::function<const Health&()>& health);

}  // namespace millrace::telemetry
