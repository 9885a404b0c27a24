// SPDX-License-Identifier: Apache-2.0
//
// What all sessions of a store share.
// Thread rule: the shard's executor. Lifetime: outlives the sessions.
#pragma once

#include <chrono>
#include <cstddef>
#include <functional>
#include <string>

#include "common/base/result.h"
#include "common/runtime/runtime.h"
#include "common/transport/connection_options.h"
#include "segmentstore/container/admission.h"
#include "segmentstore/server/container_directory.h"
#include "segmentstore/server/principal.h"
#include "segmentstore/server/segment_store.h"
#include "segmentstore/server/server_metrics.h"
#include "segmentstore/server/throttle.h"

namespace millrace::segmentstore {

struct SessionShared {
    Runtime runtime;
    ContainerDirectory& containers;
    container::AdmissionCredits& credits;
    const Throttle& throttle;
    ServerMetrics& metrics;
    // A connection ended because of what its peer sent or did not read.
    std::function<void(const std::string& peer, const Error& reason)> report_bad_peer;

    // Committed bytes could not be read.
    std::function<void(const Error& reason)> report_bad_read;

    std::size_t waiting_reads = 0;
    // Absent where a test needs none.
    transport::ConnectionResources* connections = nullptr;

    // As SegmentStoreOptions say.
    std::size_t send_queue_bytes = SegmentStoreOptions{}.send_queue_bytes;
    std::chrono::nanoseconds first_frame_limit = SegmentStoreOptions{}.first_frame_limit;
    std::chrono::nanoseconds incomplete_limit = SegmentStoreOptions{}.incomplete_limit;
    std::chrono::nanoseconds stall_limit = SegmentStoreOptions{}.stall_limit;

    // Who the delegation tokens of requests stand for.
    const TokenVerifier* tokens = &accept_everybody();

    // Beyond so many, connections that have some wait with the next. One is some 200 bytes.
    std::size_t waiting_reads_max = 500'000;
    // When the last of the late answers goes.
    MonotonicTime late_until{};
    std::size_t held_bytes = 0;  // of the requests that all connections hold

    // Whether clients should look for the container at another store. Never so outside a cluster.
    std::function<bool(ContainerId)> is_elsewhere = [](ContainerId) { return false; };
};

}  // namespace millrace::segmentstore
