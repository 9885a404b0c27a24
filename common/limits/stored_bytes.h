// SPDX-License-Identifier: Apache-2.0
//
// Keeps each tenant's stored bytes up to date, in rounds. A round measures the containers of this store, and in a
// cluster adds what the other stores have measured. Nothing is saved: the sums follow from the segments' lengths, so
// they survive restarts and moves.
// Thread rule: the main loop. Only one round may run at a time.
#pragma once

#include <chrono>
#include <functional>
#include <map>
#include <optional>
#include <string>

#include "common/limits/tenants.h"
#include "common/runtime/task.h"
#include "common/telemetry/rate_limit.h"

namespace millrace::limits {

class StoredBytes {
public:
    // While the sums lack a container, as during a move, no scope's sum falls. This lasts at most so long, because a
    // halted container must not keep scopes from making room.
    static constexpr std::chrono::seconds kMaxWait{30};

    // Sends a request of proto::kShareUsageMethod to the controller that adds up the cluster's usage.
    using Exchange = std::function<Task<Result<std::string>>(std::string request)>;

    StoredBytes(const Clock& clock, Tenants& tenants) : clock_{clock}, tenants_{tenants} {}

    // For the nodes of a cluster. `exchange` must stay callable until the segment store has closed.
    void share_through(Exchange exchange) { exchange_ = std::move(exchange); }

    // Call this before measuring.
    void begin_round();
    // `here` is what this store has measured. `containers` counts those of the whole cluster.
    Task<void> end_round(Usage here, std::uint32_t containers);
    // Call this instead of a round while no scope has a limit on stored bytes.
    void skip_round();

private:
    Task<Result<Usage>> ask_others(const Usage& here);
    void publish();

    const Clock& clock_;
    Tenants& tenants_;
    Exchange exchange_;
    Usage elsewhere_;  // the controller's last reply
    std::optional<MonotonicTime> incomplete_since_;
    RateLimit warnings_{Tenant::kLogEvery};
    std::map<std::string, telemetry::Gauge*> gauges_;
};

}  // namespace millrace::limits
