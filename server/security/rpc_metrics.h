// SPDX-License-Identifier: Apache-2.0
//
// Counts the calls that a server answers: how many, how long, and with which errors.
#pragma once

#include <memory>

#include "common/rpc/rpc.h"
#include "common/runtime/clock.h"
#include "common/telemetry/metrics.h"

namespace millrace::server {

struct RpcMetrics {
    // `method`: the last component of a served method's name, or "other".
    explicit RpcMetrics(const std::string& method);

    telemetry::Counter& calls;
    telemetry::Histogram& seconds;
    telemetry::ErrorCounters errors;
};

// Wraps `inner` to count the calls that it serves. Outgoing channels are unchanged. `clock` outlives every call.
std::unique_ptr<rpc::Rpc> count_calls(std::unique_ptr<rpc::Rpc> inner, Clock& clock);

}  // namespace millrace::server
