// SPDX-License-Identifier: Apache-2.0
//
// Token buckets that can go into debt. A request may run whenever its bucket has no debt, whatever its size, so an
// event that is larger than a second's budget passes and delays the requests after it.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <utility>

#include "common/base/mutex.h"
#include "common/limits/limits_file.h"
#include "common/runtime/clock.h"

namespace millrace::limits {

class Rate {
public:
    // An idle scope saves up the budget of this much time.
    static constexpr std::chrono::seconds kBurst{1};

    // A new rate cancels the debt.
    void set(std::uint64_t per_second) {
        if (std::exchange(per_second_, per_second) != per_second) paid_until_ = kLongAgo;
    }
    std::uint64_t per_second() const { return per_second_; }

    // When the debt is paid.
    MonotonicTime ready_at() const { return paid_until_ - kBurst; }
    void charge(std::uint64_t amount, MonotonicTime now) {
        if (per_second_ == kUnlimited) return;
        paid_until_ = std::min(std::max(paid_until_, now) + time_for(amount), now + kDebtMax);
    }
    void refund(std::uint64_t amount) {
        if (per_second_ != kUnlimited) paid_until_ = std::max(paid_until_ - time_for(amount), kLongAgo);
    }

private:
    // Both bounds only keep the arithmetic from overflowing.
    static constexpr std::chrono::hours kDebtMax{24 * 365};
    static constexpr MonotonicTime kLongAgo = MonotonicTime{} - kDebtMax;

    std::chrono::nanoseconds time_for(std::uint64_t amount) const {
        const std::chrono::duration<double> time{static_cast<double>(amount) / static_cast<double>(per_second_)};
        return time < kDebtMax ? std::chrono::round<std::chrono::nanoseconds>(time) : kDebtMax;
    }

    std::uint64_t per_second_ = kUnlimited;
    MonotonicTime paid_until_ = kLongAgo;
};

// The bytes that one request writes and reads. A request waits only for the rates that it uses.
struct Cost {
    std::uint64_t written = 0;
    std::uint64_t read = 0;
};

// The rates that one kind of request must keep. Any thread.
class Budget {
public:
    void set(const ScopeLimits& limits) {
        const MutexLock lock{mutex_};
        requests_.set(limits[Limit::kRequests]);
        written_.set(limits[Limit::kWrite]);
        read_.set(limits[Limit::kRead]);
    }
    std::uint64_t read_per_second() const {
        const MutexLock lock{mutex_};
        return read_.per_second();
    }

    // When a request may run, and the limit that decides this.
    std::pair<MonotonicTime, Limit> ready_at(const Cost& cost) const {
        const MutexLock lock{mutex_};
        return latest_rate(cost);
    }
    // Charges for the request if it may run now.
    bool try_take(const Cost& cost, MonotonicTime now) {
        const MutexLock lock{mutex_};
        if (latest_rate(cost).first > now) return false;
        charge(cost, now);
        return true;
    }
    void take(const Cost& cost, MonotonicTime now) {
        const MutexLock lock{mutex_};
        charge(cost, now);
    }
    // Replaces the charge for a read with the bytes that the read has delivered.
    void settle_read(std::uint64_t charged, std::uint64_t delivered, MonotonicTime now) {
        const MutexLock lock{mutex_};
        read_.refund(charged);
        read_.charge(delivered, now);
    }

private:
    std::pair<MonotonicTime, Limit> latest_rate(const Cost& cost) const MR_REQUIRES(mutex_) {
        std::pair ready{requests_.ready_at(), Limit::kRequests};
        if (cost.written > 0) ready = std::max(ready, std::pair{written_.ready_at(), Limit::kWrite});
        if (cost.read > 0) ready = std::max(ready, std::pair{read_.ready_at(), Limit::kRead});
        return ready;
    }
    void charge(const Cost& cost, MonotonicTime now) MR_REQUIRES(mutex_) {
        requests_.charge(1, now);
        if (cost.written > 0) written_.charge(cost.written, now);
        if (cost.read > 0) read_.charge(cost.read, now);
    }

    mutable Mutex mutex_;
    Rate requests_ MR_GUARDED_BY(mutex_);
    Rate written_ MR_GUARDED_BY(mutex_);
    Rate read_ MR_GUARDED_BY(mutex_);
};

}  // namespace millrace::limits
