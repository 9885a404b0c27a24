// SPDX-License-Identifier: Apache-2.0
//
// Cuts a container's long passes over its segments into short turns, with rests in between. A pass over thousands of
// segments takes many milliseconds, and appends use the same event loop.
// Thread rule: the container's executor.
#pragma once

#include <chrono>

#include "common/runtime/clock.h"
#include "common/runtime/executor.h"
#include "common/runtime/rare.h"
#include "segmentstore/state/pace.h"

namespace millrace::tiering {

class Turns {
public:
    Turns(Clock& clock, Pace& pace, std::chrono::nanoseconds length) : clock_{clock}, pace_{pace}, length_{length} {}

    // Call this after a wait, so that the wait does not count as work.
    void begin() { began_ = clock_.now(); }
    bool is_over() const { return clock_.now() - began_ >= length_; }
    // While `hurry` is set, a rest does not sleep, but only lets other waiting work run.
    void set_hurry(bool hurry) { hurry_ = hurry; }

    // Waits for the next turn. Anything may change meanwhile, and the container may stop.
    Task<void> rest() {
        const MonotonicTime now = clock_.now();
        MonotonicTime next = hurry_ ? now : pace_.book_turn(now, length_);
        // Work takes no time in a simulation. This lets operations commit in the middle of a pass.
        if (MR_RARE("tiering.rests_long")) next += std::chrono::milliseconds{2};
        if (next > now) {
            co_await sleep_until(clock_, next);
        } else {
            co_await yield();
        }
        begin();
    }

private:
    Clock& clock_;
    Pace& pace_;
    const std::chrono::nanoseconds length_;
    MonotonicTime began_;
    bool hurry_ = false;
};

}  // namespace millrace::tiering
