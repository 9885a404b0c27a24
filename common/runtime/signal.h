// SPDX-License-Identifier: Apache-2.0
//
// Primitives for waiting on one executor. A Signal keeps no state: a notify wakes only current waiters, so waiters must
// check their condition in a loop. A OneShot delivers a single value.
// Thread rule: executor-confined; another thread posts to the executor first.
// Lifetime: a Signal must have no waiters when it is destroyed (close the waiters' Gate first). The destructor destroys
// any coroutines that still wait, without resuming them. A coroutine that waits on a Signal inside its own frame owns
// itself: only a notify ends it.
#pragma once

#include <cstddef>
#include <list>
#include <optional>

#include "common/base/unique_function.h"
#include "common/runtime/clock.h"
#include "common/runtime/task.h"

namespace millrace {

class Signal {
public:
    Signal() = default;
    Signal(const Signal&) = delete;
    Signal& operator=(const Signal&) = delete;
    ~Signal();

    // Completes at the next notify.
    Task<void> wait();
    // Returns true if notified, or false on timeout at `when`.
    Task<bool> wait_until(Clock& clock, MonotonicTime when);

    // Wakes waiters oldest first. They resume through their executor, never inside this call.
    void notify_one();
    void notify_all();

    std::size_t waiting() const { return waiters_.size(); }

private:
    using Waiters = std::list<UniqueFunction<void(bool notified)>>;
    Waiters waiters_;
};

// A value that is set once. One coroutine may await it, before or after it is set.
template <class T>
class OneShot {
public:
    void set(T value) {
        if (value_) return;
        value_.emplace(std::move(value));
        signal_.notify_all();
    }
    bool is_set() const { return value_.has_value(); }
    Task<T> wait() {
        while (!value_) co_await signal_.wait();
        co_return std::move(*value_);
    }
    // Returns nothing on timeout at `when`.
    Task<std::optional<T>> wait_until(Clock& clock, MonotonicTime when) {
        while (!value_) {
            const bool notified = co_await signal_.wait_until(clock, when);
            if (!notified && !value_) co_return std::nullopt;
        }
        co_return std::move(*value_);
    }

private:
    std::optional<T> value_;
    Signal signal_;
};

}  // namespace millrace
