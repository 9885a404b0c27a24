// SPDX-License-Identifier: Apache-2.0
//
// A counting semaphore. When all permits are taken, callers wait for the next one, the oldest first.
// Thread rule: executor-confined. Lifetime: outlives its permits and all calls of take().
#pragma once

#include <cstddef>
#include <utility>

#include "common/runtime/signal.h"
#include "common/runtime/task.h"

namespace millrace {

class Permits {
public:
    explicit Permits(std::size_t limit) : limit_{limit} {}
    Permits(const Permits&) = delete;
    Permits& operator=(const Permits&) = delete;

    class Permit {
    public:
        Permit(Permit&& other) noexcept : permits_{std::exchange(other.permits_, nullptr)} {}
        Permit& operator=(Permit&&) = delete;
        ~Permit() {
            if (permits_ != nullptr) permits_->give_back();
        }

    private:
        friend class Permits;
        explicit Permit(Permits& permits) : permits_{&permits} {}
        Permits* permits_;
    };

    Task<Permit> take() {
        if (taken_ < limit_) {
            ++taken_;
        } else {
            ++waiting_;
            // A wake-up may be spurious, so check for a hand-over. Wait at least once, because an existing hand-over
            // belongs to an earlier caller.
            do co_await given_back_.wait();
            while (handed_over_ == 0);
            --handed_over_;
            --waiting_;
        }
        co_return Permit{*this};
    }

private:
    // Hands the permit directly to a waiting caller, without freeing it, so that a new caller cannot jump the queue.
    void give_back() {
        if (waiting_ > handed_over_) {
            ++handed_over_;
            given_back_.notify_one();
        } else {
            --taken_;
        }
    }

    const std::size_t limit_;
    std::size_t taken_ = 0;        // includes permits handed over
    std::size_t waiting_ = 0;      // the number of waiting take() calls
    std::size_t handed_over_ = 0;  // permits given to waiters that have not resumed yet
    Signal given_back_;
};

}  // namespace millrace
