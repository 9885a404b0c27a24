// SPDX-License-Identifier: Apache-2.0
//
// All that back-pressure knows about a request. Each protocol maps its own requests to these kinds.
#pragma once

#include <cstdint>

namespace millrace::segmentstore {

enum class RequestKind : std::uint8_t {
    kOther,    // writes nothing, and may overtake other requests
    kRead,     // like kOther, but may wait for data
    kOrdered,  // writes nothing, but must stay behind earlier changes, as a writer's set-up does
    kAdds,     // writes to a log
    kFrees,    // writes to a log, and lets the store free space later; a full store accepts it for longer
};

constexpr bool adds_to_log(RequestKind kind) { return kind == RequestKind::kAdds || kind == RequestKind::kFrees; }
// Whether a request must not overtake others that keep their order.
constexpr bool keeps_order(RequestKind kind) { return adds_to_log(kind) || kind == RequestKind::kOrdered; }

}  // namespace millrace::segmentstore
