// SPDX-License-Identifier: Apache-2.0
#include "common/sim/sim_clock.h"

#include <algorithm>
#include <functional>

#include "common/base/check.h"

namespace millrace::sim {

WallTime SimClock::wall_now() const {
    // Virtual time starts at 2025-01-01T00:00:00Z.
    return WallTime{std::chrono::milliseconds{1735689600000}} +
           std::chrono::duration_cast<std::chrono::milliseconds>(now_.time_since_epoch());
}

Clock::TimerId SimClock::schedule(MonotonicTime when, Executor executor, UniqueFunction<void()> fire) {
    if (free_slots_.empty()) {
        MR_CHECK(slot_of(slots_.size()) == slots_.size());
        free_slots_.push_back(slots_.size());
        slots_.emplace_back();
    }
    const TimerId id = ++count_ << kSlotBits | free_slots_.back();
    free_slots_.pop_back();
    Timer& timer = slots_[slot_of(id)];
    timer.id = id;
    timer.executor = std::move(executor);
    timer.fire = std::move(fire);
    if (due_.size() > 2 * (slots_.size() - free_slots_.size()) + 64) {
        std::erase_if(due_, [this](const Due& due) { return !is_set(due.second); });
        std::ranges::make_heap(due_, std::greater<>{});
    }
    due_.emplace_back(when, id);
    std::ranges::push_heap(due_, std::greater<>{});
    return id;
}

UniqueFunction<void()> SimClock::take(TimerId id) {
    Timer& timer = slots_[slot_of(id)];
    timer.id = 0;
    timer.executor = nullptr;
    free_slots_.push_back(slot_of(id));
    return std::move(timer.fire);
}

void SimClock::pop() {
    do {
        std::ranges::pop_heap(due_, std::greater<>{});
        due_.pop_back();
    } while (!due_.empty() && !is_set(due_.front().second));
}

void SimClock::cancel(TimerId timer) {
    if (!is_set(timer)) return;
    // The captures die last, because their destructors may use this clock.
    const UniqueFunction<void()> dropped = take(timer);
    if (!due_.empty() && due_.front().second == timer) pop();
}

void SimClock::clear() {
    due_.clear();
    free_slots_.clear();
    const std::vector<Timer> dropped = std::exchange(slots_, {});
}

std::optional<MonotonicTime> SimClock::next_due() const {
    if (due_.empty()) return std::nullopt;
    return due_.front().first;
}

void SimClock::fire_next() {
    MR_CHECK(!due_.empty());
    const auto [when, id] = due_.front();
    pop();
    if (when > now_) now_ = when;
    trace_.note(now_, "timer", {}, id >> kSlotBits);
    // The timer stays cancellable until its work runs: cancel() promises that `fire` will not be called afterwards,
    // even if it was already posted. No work runs now, so execute() only posts.
    slots_[slot_of(id)].executor.execute([this, id] {
        if (is_set(id)) take(id)();
    });
}

void SimClock::jump_to(MonotonicTime when) {
    MR_CHECK(due_.empty() || due_.front().first >= when);
    if (when > now_) now_ = when;
}

}  // namespace millrace::sim
