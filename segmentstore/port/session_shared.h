// SPDX-License-Identifier: Apache-2.0
//
// State that the sessions and handlers of one event loop share.
// Thread rule: that loop. Lifetime: outlives the sessions.
#pragma once

#include <atomic>
#include <cstddef>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/base/result.h"
#include "common/runtime/runtime.h"
#include "common/transport/connection_options.h"
#include "segmentstore/container/admission.h"
#include "segmentstore/port/connection_access.h"
#include "segmentstore/port/deleted_names.h"
#include "segmentstore/port/recent_keys.h"
#include "segmentstore/port/session_options.h"
#include "segmentstore/store/back_pressure.h"
#include "segmentstore/store/container_directory.h"
#include "segmentstore/store/permit.h"
#include "segmentstore/store/server_metrics.h"
#include "segmentstore/store/step_server.h"
#include "segmentstore/topics/event_reads.h"

namespace millrace::segmentstore {

class FirstUses;
class Handler;

// The sessions of all loops share this state. Any thread.
struct StoreShared {
    RecentKeys expired_set_ups;
    RecentKeys writers_without_room;           // writers whose append exceeded their scope's limit on stored bytes
    RecentKeys writers_refused_by_topics;      // with its segment after WrongHost, alone after an ErrorMessage
    std::atomic<std::size_t> large_merges{0};  // that strangers are sending

    StepServer transaction_steps;  // null in a process without a controller
};

struct SessionShared {
    // The container of a segment. REQUIRES: it serves here, which Handler ensures before it passes a request on.
    const ContainerHandle& container_for(const std::string& segment) const {
        const ContainerHandle& container = containers.find(containers.container_of(segment));
        MR_CHECK(container != nullptr);
        return container;
    }
    // Counts the refusal of a request that would add to a full scope, and returns the error for the client.
    Error full_error(const Permit& permit) const {
        return {ErrorCode::kNoSpace, pressure.tenants->note_refusal(*permit.tenant, limits::Limit::kStored)};
    }

    const SessionOptions& options;
    BackPressure& pressure;
    std::shared_ptr<StoreShared> store = std::make_shared<StoreShared>();
    // This port's state on each loop, indexed by loop. A store with one loop may leave this empty.
    std::vector<SessionShared*> loops{};

    // Shorter names for parts of `pressure`.
    Runtime runtime = pressure.runtime;
    ContainerDirectory& containers = pressure.containers;
    container::AdmissionCredits& credits = pressure.credits;
    const Throttle& throttle = pressure.throttle;
    ServerMetrics& metrics = pressure.metrics;
    transport::ConnectionResources* connections = pressure.connections;

    // The handlers of all connections on this loop, wherever their sessions run.
    std::list<Handler*> handlers{};
    SharedAccess access{};
    // Empty outside a cluster, where only one controller creates and deletes segments.
    std::optional<DeletedNames> deleted{};
    FirstUses* first_uses = nullptr;  // may be null in tests
    // When the last delayed answer is due.
    MonotonicTime late_until{};
    std::size_t waiting_reads = 0;
    topics::EventReads topic_reads{};
};

}  // namespace millrace::segmentstore
