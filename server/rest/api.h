// SPDX-License-Identifier: Apache-2.0
//
// The REST API and the console's files on the HTTP port (docs/use/rest.md). Each request gets a client of its own with
// the caller's credentials, so the API has no power that the caller lacks over gRPC and the data port.
// Thread rule: the controller's executor. Lifetime: `calls` and the authenticator outlive the service.
#pragma once

#include <cstddef>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "common/http/http_server.h"
#include "server/frontend/local_calls.h"

namespace millrace::auth {
class Authenticator;
}

namespace millrace::server::rest {

class NodeRecord;

struct ApiOptions {
    std::shared_ptr<NodeRecord> node;
    auth::Authenticator* authenticator = nullptr;  // null with security off
    bool uses_tls = false;
    std::string advertised;  // the host that clients use
    // Turns a segment store's address for clients into one that this process reaches.
    std::function<Endpoint(const Endpoint&)> inside;
    // Limit on running requests. One user may have two thirds of them.
    std::size_t requests_max = 1;
    std::size_t followers_max = 0;
    std::vector<std::string> origins;  // of the pages that may use the routes for events
};

// The runtime's network reaches the data ports.
std::shared_ptr<telemetry::HttpService> make_api(Runtime runtime, LocalCalls& calls, ApiOptions options);

}  // namespace millrace::server::rest
