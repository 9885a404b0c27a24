// SPDX-License-Identifier: Apache-2.0
//
// Limits the memory that all shards of a process use for one purpose. The budget serves requests in arrival order: a
// small request never overtakes a large one, so none starves as long as holders release their grants.
// Thread rule: any thread; take() resumes on the executor it was called on.
// Lifetime: grants may outlive the budget, waiters may not.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <utility>

#include "common/base/result.h"
#include "common/runtime/clock.h"
#include "common/runtime/deadline.h"
#include "common/runtime/task.h"

namespace millrace {

class MemoryBudget {
    class Core;
    struct Waiter;

public:
    // A reservation of bytes, held until it is released or destroyed. Any thread.
    class Grant {
    public:
        Grant() = default;
        Grant(Grant&& other) noexcept : core_{std::move(other.core_)}, bytes_{std::exchange(other.bytes_, 0)} {}
        Grant& operator=(Grant&& other) noexcept {
            if (this != &other) {
                release();
                core_ = std::move(other.core_);
                bytes_ = std::exchange(other.bytes_, 0);
            }
            return *this;
        }
        ~Grant() { release(); }

        explicit operator bool() const { return core_ != nullptr; }
        std::size_t bytes() const { return bytes_; }
        void release();

    private:
        friend class MemoryBudget;
        friend class Core;
        Grant(std::shared_ptr<Core> core, std::size_t bytes) : core_{std::move(core)}, bytes_{bytes} {}
        std::shared_ptr<Core> core_;
        std::size_t bytes_ = 0;
    };

    // A handle for cancelling one take().
    class Wait {
    public:
        // Makes the waiting take(), or a later one, fail with kCancelled.
        void cancel();

    private:
        friend class MemoryBudget;
        std::shared_ptr<Waiter> waiter_;
        bool cancelled_ = false;
    };

    explicit MemoryBudget(std::size_t bytes_max);
    MemoryBudget(const MemoryBudget&) = delete;
    MemoryBudget& operator=(const MemoryBudget&) = delete;
    ~MemoryBudget();

    // Never waits. Returns an empty grant if another caller is waiting, or if the total taken would exceed `at_most`.
    Grant try_take(std::size_t bytes, std::size_t at_most = SIZE_MAX);

    // `wait` must belong to the caller's executor and outlive the call. Only one call may use it at a time.
    // Errors: kTooLarge (more than the whole budget), kTimedOut, kCancelled.
    Task<Result<Grant>> take(std::size_t bytes, Clock& clock, Deadline deadline, Wait& wait);

    std::size_t bytes_max() const;
    std::size_t taken() const;
    std::size_t most_taken() const;  // the peak of taken()
    std::size_t waiting() const;     // the number of take() calls currently waiting

private:
    std::shared_ptr<Core> core_;
};

}  // namespace millrace
