// SPDX-License-Identifier: Apache-2.0
//
// Finds the segments that take a sealed segment's keys. A writer that has fallen behind skips to the current epoch,
// instead of trying each epoch in between. That keeps the order of a key: readers finish every older segment of a key
// before they begin a newer one.
// Thread rule: executor-confined. Lifetime: outlives its calls.
#pragma once

#include <vector>

#include "client/control/controller_client.h"
#include "common/runtime/signal.h"

namespace millrace::client {

class SuccessorFinder {
public:
    SuccessorFinder(ControllerClient& controller, StreamName stream)
        : controller_{controller}, stream_{std::move(stream)} {}

    // Makes one attempt. The result is sorted by range, and empty if the stream is sealed. `behind`: the direct
    // successors are probably sealed too.
    Task<Result<std::vector<SegmentRange>>> find(SegmentRange sealed, bool behind);

private:
    Task<Result<std::vector<Successor>>> immediate_successors(SegmentRange sealed);
    Task<void> refresh_current();
    // Returns the current segments for `keys`, or nothing if any of them was created before `epoch`.
    std::vector<SegmentRange> current_for(const KeyRange& keys, StreamEpoch epoch) const;

    ControllerClient& controller_;
    const StreamName stream_;
    // Cached, because the reply for one predecessor of a merge also covers the other predecessors.
    std::vector<Successor> last_reply_;
    std::size_t asking_ = 0;
    Signal replied_;
    // Thousands of segments may be sealed at once, so they share one list and one call.
    std::vector<SegmentRange> current_;
    bool refreshing_ = false;
    Signal refreshed_;
};

}  // namespace millrace::client
