// SPDX-License-Identifier: Apache-2.0
//
// The mutex and condition variable that application threads share with the client's executor, annotated for clang's
// thread-safety analysis. The executor holds a lock only long enough to move shared data.
#pragma once

#include <algorithm>
#include <chrono>
#include <condition_variable>
#include <mutex>
#include <optional>

#define MR_CAPABILITY(name) __attribute__((capability(name)))
#define MR_SCOPED_CAPABILITY __attribute__((scoped_lockable))
#define MR_GUARDED_BY(mutex) __attribute__((guarded_by(mutex)))
#define MR_REQUIRES(mutex) __attribute__((requires_capability(mutex)))
#define MR_ACQUIRE(...) __attribute__((acquire_capability(__VA_ARGS__)))
#define MR_RELEASE(...) __attribute__((release_capability(__VA_ARGS__)))

namespace millrace::client {

class MR_CAPABILITY("mutex") Mutex {
public:
    void lock() MR_ACQUIRE() { mutex_.lock(); }
    void unlock() MR_RELEASE() { mutex_.unlock(); }

private:
    friend class Condition;
    std::mutex mutex_;
};

class MR_SCOPED_CAPABILITY MutexLock {
public:
    explicit MutexLock(Mutex& mutex) MR_ACQUIRE(mutex) : mutex_{mutex} { mutex_.lock(); }
    ~MutexLock() MR_RELEASE() { mutex_.unlock(); }
    MutexLock(const MutexLock&) = delete;
    MutexLock& operator=(const MutexLock&) = delete;

private:
    Mutex& mutex_;
};

class Condition {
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
    void notify_all() { condition_.notify_all(); }

private:
    std::condition_variable condition_;
};

}  // namespace millrace::client
