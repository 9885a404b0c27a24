// SPDX-License-Identifier: Apache-2.0
//
// The state that the back-pressure of all connections on one event loop shares, whichever port they came through.
// So a second port raises no limit on memory.
// Thread rule: that loop. Lifetime: outlives the loop's sessions and handlers.
#pragma once

#include <atomic>
#include <cstddef>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "common/limits/tenants.h"
#include "common/runtime/courier.h"
#include "common/runtime/runtime.h"
#include "common/transport/connection_options.h"
#include "segmentstore/store/server_metrics.h"
#include "segmentstore/store/throttle.h"

namespace millrace::segmentstore {

struct Route;

struct BackPressure {
    Runtime runtime;
    ContainerDirectory& containers;
    container::AdmissionCredits& credits;
    Throttle throttle;
    ServerMetrics& metrics;
    transport::ConnectionResources* connections = nullptr;  // may be null in tests
    limits::Tenants* tenants = nullptr;                     // null if scopes have no limits
    // The number of the store's loops. Each gets an equal part of the limits on the requests that wait.
    std::size_t loops = 1;
    // The loop of each container. A store with one loop may leave this empty.
    std::span<const std::size_t> loop_of{};
    // The routes to the loops that run containers, indexed by loop. This loop's own place holds null.
    std::vector<std::unique_ptr<Route>> routes{};

    // Reports a failure to read committed bytes.
    std::function<void(const Error& reason)> report_bad_read = nullptr;
    // Reports a request that was refused because it needs long-term storage, which does not answer.
    std::function<void(const std::string& segment, const Error& reason)> report_storage_away = nullptr;

    std::size_t delayed_bytes = 0;  // the size of the requests that wait for a rate; see ConnectionLimits
    std::size_t held_bytes = 0;     // the size of the requests that wait for a container; see HeldRequests
    // The size of the requests that this loop has sent to others, and that they have not taken yet; see FarHandlers.
    std::size_t travelling_bytes = 0;
};

// Connects the sessions of one loop with their handlers on another.
struct Route {
    Route(const BackPressure& sessions, BackPressure& its_far)
        : far{its_far},
          out{sessions.runtime.executor, far.runtime.executor},
          back{far.runtime.executor, sessions.runtime.executor} {}

    BackPressure& far;
    loops::Courier out;   // only the sessions' loop uses it
    loops::Courier back;  // only the far loop uses it
    // Whether the sessions' loop had too many unsent bytes when the last reply arrived. Any thread.
    std::atomic<bool> is_clogged{false};
};

}  // namespace millrace::segmentstore
