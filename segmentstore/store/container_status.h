// SPDX-License-Identifier: Apache-2.0
//
// The condition of one container in one store. A value; any thread.
#pragma once

#include <cstdint>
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

    bool operator==(const ContainerStatus&) const = default;
};

// A serving container's progress with its commits and its tiering.
struct ContainerProgress {
    bool is_stopped = false;
    bool has_uncommitted = false;
    bool tiering_fails = false;
    bool tiering_is_idle = false;
    std::uint64_t committed = 0;  // the newest committed operation
    std::uint64_t tiered = 0;     // the newest operation in long-term storage
    std::uint64_t snapshots = 0;
    std::uint64_t appended_bytes = 0;
};

}  // namespace millrace::segmentstore
