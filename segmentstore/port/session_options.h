// SPDX-License-Identifier: Apache-2.0
//
// The settings of one event loop's sessions and handlers. They do not change while the store runs.
// Thread rule: call the functions on that loop.
#pragma once

#include <chrono>
#include <cstddef>
#include <functional>
#include <string>

#include "common/base/feature_level.h"
#include "common/base/result.h"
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
    FeatureLevel level = all_features;
    const TokenVerifier* tokens = nullptr;  // null if security is off
    std::function<bool(const ByteStream&)> is_node = nullptr;

    // The limit on the waiting reads of this loop; see SegmentReads::kWaitingAlways. Each read takes about 200 bytes.
    std::size_t waiting_reads_max = 500'000;

    // Reports a connection that closed because its peer sent bad input or stopped reading.
    std::function<void(const std::string& peer, const Error& reason)> report_bad_peer;
    // Whether clients should look for the container at another store.
    std::function<bool(ContainerId)> is_elsewhere = [](ContainerId) { return false; };
};

}  // namespace millrace::segmentstore
