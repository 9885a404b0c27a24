// SPDX-License-Identifier: Apache-2.0
//
// Flushes the writers that a program destroys without closing them, and those that are open when their client closes.
// Each wait has a time limit. A writer gets no wait of its own if one that began after its last write has run out, so
// the limit does not multiply with the number of writers.
// Thread rule: executor-confined, unless a method says otherwise.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <memory>
#include <set>
#include <vector>

#include "client/bridge/blocking_call.h"
#include "common/runtime/clock.h"
#include "common/runtime/gate.h"

namespace millrace::client {

// The part of a writer that buffers.
class Drain {
public:
    virtual ~Drain() = default;

    // Completes when all earlier writes are stored or have failed.
    virtual Task<void> flush() = 0;
    // Fails the remaining writes and all later ones at once. Logs a loss of which the program has not heard.
    // Idempotent.
    virtual void give_up() = 0;
    // Follows give_up(), and ends the background work.
    virtual Task<void> stop() = 0;

private:
    friend class Drains;

    std::atomic<std::uint64_t> waits_before_write_ = 0;
    bool has_begun_ = false;
    bool has_ended_ = false;
};

class Drains {
public:
    using DrainPtr = std::shared_ptr<Drain>;

    // `gate` must be closed before destruction.
    Drains(Clock& clock, Home home, Gate& gate, std::chrono::nanoseconds limit)
        : clock_{clock}, home_{std::move(home)}, gate_{gate}, limit_{limit} {}

    // Any thread may call these three.
    void add(DrainPtr drain);
    void note_write(Drain& drain) const {
        drain.waits_before_write_.store(waits_.load(std::memory_order_relaxed), std::memory_order_relaxed);
    }
    // Waits until the drain has ended or given up. A callback cannot wait, so it leaves that to finish_all().
    void finish(DrainPtr drain);

    // Returns false if a drain has not ended in time.
    Task<bool> finish_all();
    // Whether finish_all() has begun. It would miss a drain that is added now.
    bool is_finishing() const { return is_finishing_; }
    void give_up_all() {
        for (const DrainPtr& drain : open_) drain->give_up();
    }

private:
    Task<bool> wait_for(std::vector<DrainPtr> drains);
    Task<void> run(DrainPtr drain);

    Clock& clock_;
    const Home home_;
    Gate& gate_;
    const std::chrono::nanoseconds limit_;
    std::set<DrainPtr> open_;
    std::atomic<std::uint64_t> waits_ = 0;  // that have begun; any thread reads this
    std::uint64_t expired_wait_ = 0;        // the number of the newest wait that has run out
    bool is_finishing_ = false;
    Signal ended_;
};

}  // namespace millrace::client
