// SPDX-License-Identifier: Apache-2.0
//
// Limits the memory in which the containers of an event loop gather windows that have left the cache.
// Thread rule: one executor. Lifetime: outlives its loans.
#pragma once

#include <cstddef>
#include <vector>

#include "common/runtime/signal.h"

namespace millrace::tiering {

class GatherMemory {
public:
    // Loans are granted in the order of their construction, while their sum is within the limit.
    class Loan {
    public:
        // REQUIRES: `bytes` is at most `limit`.
        Loan(GatherMemory& memory, std::size_t bytes, std::size_t limit)
            : memory_{memory}, bytes_{bytes}, limit_{limit} {
            memory_.loans_.push_back(this);
        }
        Loan(const Loan&) = delete;
        Loan& operator=(const Loan&) = delete;
        ~Loan() {
            std::erase(memory_.loans_, this);
            memory_.returned_.notify_all();
        }
        bool is_granted() const {
            std::size_t sum = bytes_;
            for (auto older = memory_.loans_.begin(); *older != this; ++older) sum += (*older)->bytes_;
            return sum <= limit_;
        }

    private:
        GatherMemory& memory_;
        const std::size_t bytes_;
        const std::size_t limit_;
    };

    Signal& returned() { return returned_; }

private:
    std::vector<const Loan*> loans_;
    Signal returned_;
};

}  // namespace millrace::tiering
