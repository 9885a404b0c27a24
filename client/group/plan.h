// SPDX-License-Identifier: Apache-2.0
//
// Turns a reader's progress into its next record for the log. Pure; any thread.
#pragma once

#include "client/group/inbox.h"

namespace millrace::client::group {

struct Plan {
    Updates updates;    // always includes a heartbeat
    bool news = false;  // the record holds more than a heartbeat
};

// Confirms a checkpoint, stores offsets, completes and releases segments, and acquires segments up to `target`.
// REQUIRES: the lease holds, and `progress` covers exactly the reader's segments.
Result<Plan> plan_record(const State& state, const Lease& lease, Progress progress, std::size_t target);

}  // namespace millrace::client::group
