// SPDX-License-Identifier: Apache-2.0
//
// State that the sessions and handlers of one event loop share.
// Thread rule: that loop. Lifetime: outlives the sessions.
#pragma once

#include <atomic>
#include <chrono>
#include <cstddef>
#include <functional>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/base/result.h"
#include "common/limits/tenants.h"
#include "common/runtime/runtime.h"
#include "common/transport/connection_options.h"
#include "segmentstore/container/admission.h"
#include "segmentstore/port/connection_access.h"
#include "segmentstore/port/deleted_names.h"
#include "segmentstore/port/permit.h"
#include "segmentstore/port/principal.h"
#include "segmentstore/port/recent_keys.h"
#include "segmentstore/store/container_directory.h"
#include "segmentstore/store/segment_store.h"
#include "segmentstore/store/server_metrics.h"
#include "segmentstore/store/throttle.h"

namespace millrace::segmentstore {

class Handler;
struct Route;

// The sessions of all loops share this state. Any thread.
struct StoreShared {
    RecentKeys expired_set_ups;
    RecentKeys writers_without_room;           // writers whose append exceeded their scope's limit on stored bytes
    std::atomic<std::size_t> large_merges{0};  // that strangers are sending
};

struct SessionShared {
    // Counts the refusal of a request that would add to a full scope, and returns the error for the client.
    Error full_error(const Permit& permit) const {
        return {ErrorCode::kNoSpace, tenants->note_refusal(*permit.tenant, limits::Limit::kStored)};
    }

    Runtime runtime;
    ContainerDirectory& containers;
    container::AdmissionCredits& credits;
    const Throttle& throttle;
    ServerMetrics& metrics;
    // Reports a connection that closed because its peer sent bad input or stopped reading.
    std::function<void(const std::string& peer, const Error& reason)> report_bad_peer;

    // Reports a failure to read committed bytes.
    std::function<void(const Error& reason)> report_bad_read;

    std::size_t waiting_reads = 0;
    // May be null in tests.
    transport::ConnectionResources* connections = nullptr;

    // See SegmentStoreOptions.
    std::size_t send_queue_bytes = SegmentStoreOptions{}.send_queue_bytes;
    std::chrono::nanoseconds first_frame_limit = SegmentStoreOptions{}.first_frame_limit;
    std::chrono::nanoseconds incomplete_limit = SegmentStoreOptions{}.incomplete_limit;
    std::chrono::nanoseconds stall_limit = SegmentStoreOptions{}.stall_limit;

    const TokenVerifier* tokens = nullptr;  // null if security is off
    std::function<bool(const ByteStream&)> is_node = nullptr;
    limits::Tenants* tenants = nullptr;  // null if scopes have no limits

    SharedAccess access{RateLimit{runtime.clock}};
    std::shared_ptr<StoreShared> store = std::make_shared<StoreShared>();
    std::size_t delayed_bytes = 0;  // the size of the requests of all connections that wait for a rate

    // The limit on the waiting reads of this loop; see SegmentReads::kWaitingAlways. Each read takes about 200 bytes.
    std::size_t waiting_reads_max = 500'000;
    // Empty outside a cluster, where only one controller creates and deletes segments.
    std::optional<DeletedNames> deleted{};
    // When the last delayed answer is due.
    MonotonicTime late_until{};
    std::size_t held_bytes = 0;  // the size of the held requests of all connections

    // Whether clients should look for the container at another store. Always false outside a cluster.
    std::function<bool(ContainerId)> is_elsewhere = [](ContainerId) { return false; };

    // The handlers of all connections on this loop, wherever their sessions run.
    std::list<Handler*> handlers{};
    // The number of the store's loops. Each gets an equal part of the limits on the requests that wait.
    std::size_t loops = 1;
    // The routes to the loops that run containers, indexed by loop. Container C runs on loop C % size(). This loop's
    // own place holds null.
    std::vector<Route*> routes{nullptr};
    // The size of the requests that this loop has sent to others, and that they have not taken yet; see FarHandlers.
    std::size_t travelling_bytes = 0;
};

}  // namespace millrace::segmentstore
