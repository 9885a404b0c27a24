// SPDX-License-Identifier: Apache-2.0
//
// Token buckets that can go into debt. A request may run whenever its bucket has no debt, whatever its size, so an
// event that is larger than a second's budget passes and delays the requests after it. Values.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <utility>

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

struct Budget {
    Rate requests;
    Rate written;
    Rate read;

    // When a request may run, and the limit that decides this.
    std::pair<MonotonicTime, Limit> ready_at(const Cost& cost) const {
        std::pair ready{requests.ready_at(), Limit::kRequests};
        if (cost.written > 0) ready = std::max(ready, std::pair{written.ready_at(), Limit::kWrite});
        if (cost.read > 0) ready = std::max(ready, std::pair{read.ready_at(), Limit::kRead});
        return ready;
    }
    // Charges for the request if it may run now.
    bool try_take(const Cost& cost, MonotonicTime now) {
        if (ready_at(cost).first > now) return false;
        take(cost, now);
        return true;
    }
    void take(const Cost& cost, MonotonicTime now) {
        requests.charge(1, now);
        if (cost.written > 0) written.charge(cost.written, now);
        if (cost.read > 0) read.charge(cost.read, now);
    }
};

}  // namespace millrace::limits
