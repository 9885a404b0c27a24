// SPDX-License-Identifier: Apache-2.0
//
// The clocks of one process. Its monotonic clock may run slightly fast or slow, at a constant rate, and never jumps.
// Its wall clock has the machine's offset, and may jump. A rate of 1 matches the world's time exactly. Thread rule: the
// world's thread.
#pragma once

#include <memory>

#include "common/sim/sim_clock.h"

namespace millrace::sim {

// The clock state shared by all processes of one machine.
struct MachineTime {
    std::chrono::milliseconds wall_offset{0};
    std::chrono::milliseconds suspended{0};  // the total time suspended since the machine started
    MonotonicTime started;                   // boot time on the world's clock
    std::string boot_id;
};
using SharedMachineTime = std::shared_ptr<const MachineTime>;

class NodeClock final : public Clock {
public:
    NodeClock(SimClock& world, double rate, SharedMachineTime machine)
        : world_{world}, rate_{rate}, machine_{std::move(machine)} {}

    MonotonicTime now() const override {
        return rate_ == 1.0 ? world_.now() : begin_ + scaled(world_.now() - begin_, rate_);
    }
    WallTime wall_now() const override { return world_.wall_now() + machine_->wall_offset; }
    std::chrono::milliseconds uptime() const override {
        return std::chrono::floor<std::chrono::milliseconds>(world_.now() - machine_->started) + machine_->suspended;
    }
    std::string boot_id() const override { return machine_->boot_id; }
    TimerId schedule(MonotonicTime when, Executor executor, UniqueFunction<void()> fire) override {
        return world_.schedule(in_world(when), std::move(executor), std::move(fire));
    }
    void cancel(TimerId timer) override { world_.cancel(timer); }

private:
    static std::chrono::nanoseconds scaled(std::chrono::nanoseconds by, double rate) {
        return std::chrono::nanoseconds{static_cast<std::int64_t>(static_cast<double>(by.count()) * rate)};
    }
    MonotonicTime in_world(MonotonicTime when) const {
        // Do not scale times that are over a century away.
        if (rate_ == 1.0 || when - begin_ > std::chrono::hours{1'000'000}) return when;
        // Rounding must not make a timer early.
        return begin_ + scaled(when - begin_, 1.0 / rate_) + std::chrono::nanoseconds{1000};
    }

    SimClock& world_;
    const double rate_;
    const MonotonicTime begin_ = world_.now();
    const SharedMachineTime machine_;
};

}  // namespace millrace::sim
