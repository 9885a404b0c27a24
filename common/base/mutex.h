// SPDX-License-Identifier: Apache-2.0
//
// A mutex and a condition variable that clang's thread-safety analysis understands, for the few places where threads
// share data. State confined to one executor needs neither.
#pragma once

#include <algorithm>
#include <chrono>
#include <condition_variable>
#include <mutex>
#include <optional>

#ifdef __clang__
#define MR_LOCKING(...) __attribute__((__VA_ARGS__))
#else
#define MR_LOCKING(...)
#endif
#define MR_GUARDED_BY(mutex) MR_LOCKING(guarded_by(mutex))
#define MR_REQUIRES(mutex) MR_LOCKING(requires_capability(mutex))

namespace millrace {

class MR_LOCKING(capability("mutex")) Mutex {
public:
    void lock() MR_LOCKING(acquire_capability()) { mutex_.lock(); }
    void unlock() MR_LOCKING(release_capability()) { mutex_.unlock(); }

private:
    friend class ConditionVariable;
    std::mutex mutex_;
};

class MR_LOCKING(scoped_lockable) MutexLock {
public:
    explicit MutexLock(Mutex& mutex) MR_LOCKING(acquire_capability(mutex)) : mutex_{mutex} { mutex_.lock(); }
    ~MutexLock() MR_LOCKING(release_capability()) { mutex_.unlock(); }
    MutexLock(const MutexLock&) = delete;
    MutexLock& operator=(const MutexLock&) = delete;

private:
    Mutex& mutex_;
};

class ConditionVariable {
public:
    void wait(Mutex& mutex) MR_REQUIRES(mutex) {
        std::unique_lock<std::mutex> lock{mutex.mutex_, std::adopt_lock};
        condition_.wait(lock);
        lock.release();
    }
    // Returns when notified, after `duration`, or spuriously.
    void wait_for(Mutex& mutex, std::chrono::nanoseconds duration) MR_REQUIRES(mutex) {
        std::unique_lock<std::mutex> lock{mutex.mutex_, std::adopt_lock};
        condition_.wait_for(lock, duration);
        lock.release();
    }
    // Waits until `is_done` holds, and returns false if `timeout` passes first. `is_done` runs under the lock.
    template <class Predicate>
    bool wait(Mutex& mutex, std::optional<std::chrono::milliseconds> timeout, Predicate is_done) MR_REQUIRES(mutex) {
        constexpr std::chrono::milliseconds kLongest = std::chrono::years{100};
        std::unique_lock<std::mutex> lock{mutex.mutex_, std::adopt_lock};
        const bool done = condition_.wait_for(lock, std::min(timeout.value_or(kLongest), kLongest), is_done);
        lock.release();
        return done;
    }
    void notify_one() { condition_.notify_one(); }
    void notify_all() { condition_.notify_all(); }

private:
    std::condition_variable condition_;
};

}  // namespace millrace
