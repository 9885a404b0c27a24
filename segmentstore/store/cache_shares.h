// SPDX-License-Identifier: Apache-2.0
//
// Divides the cache's budget between the loops that run containers. Each loop has its own cache, and gets a share that
// follows how much data it has cached lately. So one busy stream can use most of the budget, however many loops exist.
// Thread rule: the main loop.
#pragma once

#include <cstddef>
#include <vector>

namespace millrace::segmentstore {

class CacheShares {
public:
    CacheShares(std::size_t total_bytes, std::size_t loops)
        : total_bytes_{total_bytes},
          weights_(loops, 1.0 / static_cast<double>(loops)),
          budgets_(loops, total_bytes / loops) {}

    // A loop reports each time that it has cached this much.
    std::size_t step_bytes() const { return total_bytes_ / 256; }
    std::size_t budget_of(std::size_t loop) const { return budgets_[loop]; }

    // Records one such report. Returns whether the budgets have changed.
    bool filled(std::size_t loop) {
        for (double& weight : weights_) weight *= 1 - kNewWeight;
        weights_[loop] += kNewWeight;
        // A change wakes every loop, so small ones wait.
        if (target_of(loop) <= budgets_[loop] + budgets_[loop] / 8) return false;
        for (std::size_t one = 0; one < budgets_.size(); ++one) budgets_[one] = target_of(one);
        return true;
    }

private:
    // With this weight, the budget of a loop that becomes busy grows about three times as fast as its cache fills.
    static constexpr double kNewWeight = 1.0 / 64;

    // A quarter of the budget is divided evenly, so that a quiet loop can still serve its readers from memory.
    std::size_t target_of(std::size_t loop) const {
        const std::size_t even = total_bytes_ / 4;
        return even / weights_.size() +
               static_cast<std::size_t>(weights_[loop] * static_cast<double>(total_bytes_ - even));
    }

    const std::size_t total_bytes_;
    std::vector<double> weights_;  // their sum is 1
    std::vector<std::size_t> budgets_;
};

}  // namespace millrace::segmentstore
