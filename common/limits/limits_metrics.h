// SPDX-License-Identifier: Apache-2.0
//
// Metrics of the limits of scopes. Only scopes with a line in the limits file appear in a label.
#pragma once

#include <array>
#include <string>

#include "common/limits/limits_file.h"
#include "common/telemetry/metrics.h"

namespace millrace::limits {

struct LimitsMetrics {
    LimitsMetrics() {
        for (std::size_t i = 0; i < kLimitNames.size(); ++i) {
            const telemetry::Labels labels{{"limit", std::string{kLimitNames[i]}}};
            delayed[i] = &telemetry::counter("millrace_limits_delayed_total",
                                             "Requests that waited for a limit of their scope", labels);
            refused[i] = &telemetry::counter("millrace_limits_refused_total",
                                             "Requests that a limit of their scope refused", labels);
        }
    }

    static telemetry::Gauge& stored_bytes(const std::string& scope) {
        return telemetry::gauge("millrace_limits_stored_bytes",
                                "Bytes that a scope with its own line in the limits file stores in the whole cluster",
                                {{"scope", scope}});
    }

    // Indexed by Limit.
    std::array<telemetry::Counter*, kLimitNames.size()> delayed{};
    std::array<telemetry::Counter*, kLimitNames.size()> refused{};
};

}  // namespace millrace::limits
