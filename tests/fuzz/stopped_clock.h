// SPDX-License-Identifier: Apache-2.0
//
// A clock for entries that need the time but no timers. Any thread.
#pragma once

#include "common/runtime/clock.h"

namespace millrace::fuzz {

class StoppedClock final : public Clock {
public:
    MonotonicTime now() const override { return {}; }
    WallTime wall_now() const override { return WallTime{std::chrono::seconds{1'800'000'000}}; }
    std::chrono::milliseconds uptime() const override { return {}; }
    std::string boot_id() const override { return {}; }
    TimerId schedule(MonotonicTime, Executor, UniqueFunction<void()>) override { return 0; }
    void cancel(TimerId) override {}
};

}  // namespace millrace::fuzz
