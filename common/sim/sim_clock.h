// SPDX-License-Identifier: Apache-2.0
//
// Virtual time: stands still while anything is ready to run, then jumps to the next timer. Timers
// of the same instant fire in the order they were set. Thread rule: the world's thread.
#pragma once

#include <optional>
#include <utility>
#include <vector>

#include "common/runtime/clock.h"
#include "common/sim/trace.h"

namespace millrace::sim {

class SimClock final : public Clock {
public:
    explicit SimClock(Trace& trace) : trace_{trace} {}

    MonotonicTime now() const override { return now_; }
    WallTime wall_now() const override;
    std::chrono::milliseconds uptime() const override {
        return std::chrono::duration_cast<std::chrono::milliseconds>(now_.time_since_epoch());
    }
    std::string boot_id() const override { return "world"; }
    TimerId schedule(MonotonicTime when, Executor executor, UniqueFunction<void()> fire) override;
    void cancel(TimerId timer) override;

    // World calls these to find the next timer and jump to it.
    std::optional<MonotonicTime> next_due() const;
    void fire_next();
    // REQUIRES: no timer is due before `when`.
    void jump_to(MonotonicTime when);
    // Drops every timer. Their waiting coroutines are destroyed on their executors.
    void clear();
    // Moves time forward at once, as if all machines had been frozen. The timers that it passes fire late, in order.
    void leap(std::chrono::nanoseconds by) { now_ += by; }

private:
    // An id counts the timers in its high bits, and names the timer's slot in the low ones.
    static constexpr int kSlotBits = 24;
    struct Timer {
        TimerId id = 0;  // 0 while the slot is free
        Executor executor;
        UniqueFunction<void()> fire;
    };
    using Due = std::pair<MonotonicTime, TimerId>;

    static std::size_t slot_of(TimerId id) { return id & ((TimerId{1} << kSlotBits) - 1); }
    bool is_set(TimerId id) const { return id != 0 && slot_of(id) < slots_.size() && slots_[slot_of(id)].id == id; }
    UniqueFunction<void()> take(TimerId id);
    void pop();

    Trace& trace_;
    // Starts above zero, so that code which subtracts from now() behaves as on a real machine.
    MonotonicTime now_{std::chrono::hours{1}};
    std::uint64_t count_ = 0;
    std::vector<Timer> slots_;
    std::vector<std::size_t> free_slots_;
    // A heap with the earliest timer in front. Cancelled timers may stay in it, but never in front.
    std::vector<Due> due_;
};

}  // namespace millrace::sim
