// SPDX-License-Identifier: Apache-2.0
//
// The only sources of time. Monotonic time drives every timeout. The machine's uptime measures intervals that may
// outlast the process. Wall time is recorded for people to read; code that uses it must expect it to jump and to be
// wrong.
#pragma once

#include <chrono>
#include <cstdint>
#include <string>

#include "common/base/unique_function.h"
#include "common/runtime/executor.h"
#include "common/runtime/task.h"

namespace millrace {

struct MonotonicTimeline {
    using rep = std::int64_t;
    using period = std::nano;
    using duration = std::chrono::nanoseconds;
};
// A point on the process's monotonic clock; meaningless outside the process.
using MonotonicTime = std::chrono::time_point<MonotonicTimeline, std::chrono::nanoseconds>;
// UTC with millisecond resolution.
using WallTime = std::chrono::sys_time<std::chrono::milliseconds>;

class Clock {
public:
    using TimerId = std::uint64_t;

    virtual ~Clock() = default;

    virtual MonotonicTime now() const = 0;
    virtual WallTime wall_now() const = 0;
    // Time since the machine booted. It cannot be set, and it advances during suspend, which now() need not do.
    virtual std::chrono::milliseconds uptime() const = 0;
    // Identifies the current boot. Processes with the same id can compare uptimes. Empty if unknown.
    virtual std::string boot_id() const = 0;

    // Posts `fire` to `executor` once, at or after `when`. Any thread.
    virtual TimerId schedule(MonotonicTime when, Executor executor, UniqueFunction<void()> fire) = 0;
    // If called on the timer's executor, guarantees that `fire` will not run afterwards. Ignores unknown and already
    // fired ids.
    virtual void cancel(TimerId timer) = 0;
};

// Completes at or after `when`.
Task<void> sleep_until(Clock& clock, MonotonicTime when);
Task<void> sleep_for(Clock& clock, std::chrono::nanoseconds duration);

}  // namespace millrace
