// SPDX-License-Identifier: Apache-2.0
//
// The health of the process, for /health: its state and the problems of each component.
// Thread rule: one executor.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "common/http/http_server.h"

namespace millrace::telemetry {

// A serving process accepts requests. A degraded one accepts some and should stay in service. A failed one accepts none
// until it restarts.
enum class HealthState : std::uint8_t { kStarting, kServing, kDegraded, kStopping, kFailed };
std::string_view to_string(HealthState state);

class Health {
public:
    // These set the state of the whole process. They never clear a failure.
    void serving() { advance(HealthState::kServing); }
    void stopping() { advance(HealthState::kStopping); }

    // Marks a component as degraded, with a human-readable reason. An empty reason clears the mark.
    void degraded(const std::string& part, std::string reason);
    // Marks a component as permanently failed.
    void failed(const std::string& part, std::string reason);
    // Reports a risk that needs an operator's attention but leaves the state as it is. An empty text clears it.
    void warning(const std::string& part, std::string text);

    // Returns a copy for callers without credentials. It names the parts in trouble but omits the reasons, which may
    // name streams, files and hosts.
    Health without_details() const;

    HealthState state() const;
    // Returns the reason for each failed or degraded component.
    std::map<std::string, std::string> reasons() const;
    // {"status":"degraded","reasons":["journal: the disk is full"]}; omits "reasons" if there are none, and
    // likewise "warnings". The status is 200 when serving or degraded, otherwise 503.
    HttpResponse response() const;

private:
    void advance(HealthState state) { process_ = state; }

    HealthState process_ = HealthState::kStarting;
    std::map<std::string, std::string> degraded_;  // reasons by part
    std::map<std::string, std::string> failed_;
    std::map<std::string, std::string> warnings_;
};

}  // namespace millrace::telemetry
