// SPDX-License-Identifier: Apache-2.0
#include "common/http/probe_pages.h"

#include <string_view>
#include <utility>

#include <nlohmann/json.hpp>

namespace millrace::telemetry {

namespace {

using Json = nlohmann::ordered_json;

bool takes_requests(HealthState state) { return state == HealthState::kServing || state == HealthState::kDegraded; }

// A starting or stopping process counts as live, so that it is not killed during journal replay or shutdown.
bool lives(HealthState state) { return state != HealthState::kFailed; }

std::string_view pravega_status(HealthState state) {
    switch (state) {
        case HealthState::kStarting:
            return "STARTING";
        case HealthState::kServing:
        case HealthState::kDegraded:
            return "UP";
        case HealthState::kStopping:
            return "DOWN";
        case HealthState::kFailed:
            return "FAILED";
    }
    return "FAILED";
}

Json details(const Health& health) {
    Json reasons = Json::object();
    for (const auto& [part, reason] : health.reasons()) reasons[part] = reason;
    return reasons;
}

HttpResponse page(const Json& value, bool good = true) {
    // A reason may name a file whose name is not UTF-8.
    return {.status = good ? 200 : 503,
            .content_type = "application/json",
            .body = value.dump(-1, ' ', false, Json::error_handler_t::replace)};
}

}  // namespace

void add_probe_pages(std::map<std::string, HttpServer::Handler>& pages, const std::function<const Health&()>& health) {
    pages["/ping"] = [] { return HttpResponse{}; };
    pages["/v1/health/liveness"] = [health] {
        const bool alive = lives(health().state());
        return page(alive, alive);
    };
    pages["/v1/health/readiness"] = [health] {
        const bool ready = takes_requests(health().state());
        return page(ready, ready);
    };
    pages["/v1/health/status"] = [health] { return page(pravega_status(health().state())); };
    pages["/v1/health/details"] = [health] { return page(details(health())); };
    pages["/v1/health"] = [health] {
        const Health& now = health();
        return page({{"name", ""},
                     {"status", pravega_status(now.state())},
                     {"readiness", takes_requests(now.state())},
                     {"liveness", lives(now.state())},
                     {"details", details(now)},
                     {"children", Json::object()}});
    };
}

}  // namespace millrace::telemetry
