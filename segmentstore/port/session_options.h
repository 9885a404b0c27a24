// SPDX-License-Identifier: Apache-2.0
//
// The settings of one event loop's sessions and handlers. They do not change while the store runs.
// Thread rule: call the functions on that loop.
#pragma once

#include <chrono>
#include <cstddef>
#include <functional>
#include <span>
#include <string>

#include "common/base/result.h"
#include "common/limits/tenants.h"
#include "segmentstore/store/principal.h"
#include "segmentstore/store/segment_store.h"

namespace millrace::segmentstore {

struct SessionOptions {
    // See SegmentStoreOptions.
    std::size_t send_queue_bytes = SegmentStoreOptions::kSendQueueBytes.initial;
    std::chrono::nanoseconds first_frame_limit = SegmentStoreOptions::kFirstFrameLimit.initial;
    std::chrono::nanoseconds incomplete_limit = SegmentStoreOptions::kIncompleteLimit.initial;
    std::chrono::nanoseconds stall_limit = SegmentStoreOptions::kStallLimit.initial;
    std::string name;
    const TokenVerifier* tokens = nullptr;  // null if security is off
    std::function<bool(const ByteStream&)> is_node = nullptr;
    limits::Tenants* tenants = nullptr;  // null if scopes have no limits

    // The limit on the waiting reads of this loop; see SegmentReads::kWaitingAlways. Each read takes about 200 bytes.
    std::size_t waiting_reads_max = 500'000;
    // The number of the store's loops. Each gets an equal part of the limits on the requests that wait.
    std::size_t loops = 1;

    // Reports a connection that closed because its peer sent bad input or stopped reading.
    std::function<void(const std::string& peer, const Error& reason)> report_bad_peer;
    // Reports a failure to read committed bytes.
    std::function<void(const Error& reason)> report_bad_read;
    // Reports a request that was refused because it needs long-term storage, which does not answer.
    std::function<void(const std::string& segment, const Error& reason)> report_storage_away;
    // Whether clients should look for the container at another store.
    std::function<bool(ContainerId)> is_elsewhere = [](ContainerId) { return false; };
    // The loop of each container. A store with one loop may leave this empty.
    std::span<const std::size_t> loop_of{};
};

}  // namespace millrace::segmentstore
