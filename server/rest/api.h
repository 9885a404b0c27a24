// SPDX-License-Identifier: Apache-2.0
//
// The REST API and the console's files on the HTTP port (docs/use/rest.md). Each request gets a client of its own with
// the caller's credentials, so the API has no power that the caller lacks over gRPC and the data port.
// Thread rule: the controller's executor. Lifetime: `calls`, the limits and the authenticator outlive the service.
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

namespace millrace::limits {
class Limits;
}

namespace millrace::server::rest {

class NodeRecord;
class Sampler;

struct ApiOptions {
    std::shared_ptr<NodeRecord> node;
    const Sampler* sampler = nullptr;              // may be null
    auth::Authenticator* authenticator = nullptr;  // null with security off
    bool uses_tls = false;
    limits::Limits* limits = nullptr;  // null without a limits file
    std::vector<std::string> hosts;    // the public names that browsers may use, in lower case
    // Turns a segment store's address for clients into one that this process reaches.
    std::function<Endpoint(const Endpoint&)> inside;
    // Scopes and users share each of the following (server/events/shares.h).
    std::size_t requests_max = 1;  // that run, besides appends and followers
    std::size_t admitted_max = 1;  // that arrive, wait or run, besides followers
    std::size_t memory_bytes = 0;
    std::size_t followers_max = 0;
    std::vector<std::string> origins;  // of the pages that may use the routes for events
};

// The runtime's network reaches the data ports.
std::shared_ptr<telemetry::HttpService> make_api(Runtime runtime, LocalCalls& calls, ApiOptions options);

}  // namespace millrace::server::rest
