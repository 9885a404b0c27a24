// SPDX-License-Identifier: Apache-2.0
//
// Per-thread cells for counting without contention. A metric has a cell for each thread that uses it, and a reader sums
// the cells. A thread owns a slot from its first count until it exits. When the slots run out, further threads share
// the last slot and use atomic additions. Any thread.
#pragma once

#include <array>
#include <atomic>
#include <cstdint>

namespace millrace::telemetry::detail {

inline constexpr unsigned kOwnedSlots = 32;
inline constexpr unsigned kSharedSlot = kOwnedSlots;
inline constexpr unsigned kSlots = kOwnedSlots + 1;
inline constexpr unsigned kNoSlot = kSlots;

inline constinit thread_local unsigned thread_slot = kNoSlot;
// Assigns the calling thread a slot, which it keeps until it exits.
unsigned take_slot();

// Slot of the calling thread.
inline unsigned slot() {
    const unsigned mine = thread_slot;
    return mine != kNoSlot ? mine : take_slot();
}

// `atomic` must belong to a cell of the slot `of`.
inline void add_to(std::atomic<std::uint64_t>& atomic, std::uint64_t amount, unsigned of) {
    if (of == kSharedSlot) [[unlikely]] {
        atomic.fetch_add(amount, std::memory_order_relaxed);
    } else {
        // No other thread writes this cell.
        atomic.store(atomic.load(std::memory_order_relaxed) + amount, std::memory_order_relaxed);
    }
}
inline void add_to(std::atomic<double>& atomic, double amount, unsigned of) {
    if (of == kSharedSlot) [[unlikely]] {
        atomic.fetch_add(amount, std::memory_order_relaxed);
    } else {
        atomic.store(atomic.load(std::memory_order_relaxed) + amount, std::memory_order_relaxed);
    }
}

// Cell must be default-constructible, consist of atomics and occupy its own cache lines. Cells are created lazily.
template <class Cell>
class Cells {
public:
    Cells() = default;
    Cells(const Cells&) = delete;
    Cells& operator=(const Cells&) = delete;
    ~Cells() {
        for (std::atomic<Cell*>& cell : cells_) delete cell.load(std::memory_order_relaxed);
    }

    Cell& of(unsigned slot) {
        Cell* cell = cells_[slot].load(std::memory_order_acquire);
        return cell != nullptr ? *cell : make(slot);
    }
    template <class Each>
    void for_each(Each each) const {
        for (const std::atomic<Cell*>& cell : cells_) {
            if (const Cell* made = cell.load(std::memory_order_acquire)) each(*made);
        }
    }

private:
    Cell& make(unsigned slot) {
        auto* fresh = new Cell;
        Cell* expected = nullptr;
        // Several threads may race to create the shared slot's cell.
        if (cells_[slot].compare_exchange_strong(expected, fresh, std::memory_order_acq_rel)) return *fresh;
        delete fresh;
        return *expected;
    }

    std::array<std::atomic<Cell*>, kSlots> cells_{};
};

}  // namespace millrace::telemetry::detail
