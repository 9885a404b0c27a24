// SPDX-License-Identifier: Apache-2.0
//
// The condition of one container in one store. A value; any thread.
#pragma once

#include <optional>

#include "common/runtime/clock.h"

namespace millrace::segmentstore {

struct ContainerStatus {
    bool wanted = false;  // the container serves here, or the store is trying to open it
    bool serving = false;
    bool halted = false;   // stopped because its data is damaged
    bool failing = false;  // the last attempt to open it failed, and another follows
    // The time at which a takeover or a commit began waiting for the log's servers.
    std::optional<MonotonicTime> waiting_since;
};

}  // namespace millrace::segmentstore
