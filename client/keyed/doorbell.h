// SPDX-License-Identifier: Apache-2.0
//
// Tells the thread that drives a worker that it may have something to do. Any thread.
#pragma once

#include <chrono>
#include <utility>

#include "client/bridge/ready.h"
#include "common/base/mutex.h"

namespace millrace::client::keyed {

class Doorbell {
public:
    void ring() {
        const MutexLock lock{mutex_};
        if (!std::exchange(has_rung_, true)) condition_.notify_all();
        ready_.fire();
    }
    // Call this before you look for work.
    void clear() {
        const MutexLock lock{mutex_};
        has_rung_ = false;
    }
    // Returns early if it has rung since clear(). Returns false once after interrupt().
    bool wait(std::chrono::nanoseconds duration) {
        const MutexLock lock{mutex_};
        if (!has_rung_ && !is_interrupted_) condition_.wait_for(mutex_, duration);
        return !std::exchange(is_interrupted_, false);
    }
    void interrupt() {
        const MutexLock lock{mutex_};
        is_interrupted_ = true;
        condition_.notify_all();
    }
    // Calls `ready`, under the lock, when it has rung since clear(); or at once if `is_ready`.
    void when_ready(Ready ready, bool is_ready) {
        const MutexLock lock{mutex_};
        ready_.add(std::move(ready));
        if (is_ready || has_rung_) ready_.fire();
    }

private:
    Mutex mutex_;
    ConditionVariable condition_;
    bool has_rung_ MR_GUARDED_BY(mutex_) = false;
    bool is_interrupted_ MR_GUARDED_BY(mutex_) = false;
    ReadyList ready_ MR_GUARDED_BY(mutex_);
};

}  // namespace millrace::client::keyed
