// SPDX-License-Identifier: Apache-2.0
//
// Runs many small calls with bounded concurrency.
// Thread rule: executor-confined.
#pragma once

#include <algorithm>
#include <cstddef>
#include <optional>
#include <utility>

#include "common/base/result.h"
#include "common/runtime/gate.h"

namespace millrace::client {

inline constexpr std::size_t kAskedAtATime = 16;

// Calls `work` for each number below `count`, and stops at the first error. `work` lives in the waiting caller's frame.
template <class Work>
Task<Result<void>> for_each_at_once(Executor executor, std::size_t count, const Work& work) {
    std::optional<Error> failed;
    std::size_t next = 0;
    Gate workers;
    for (std::size_t i = 0; i < std::min(kAskedAtATime, count); ++i) {
        // Capturing by reference is safe: this frame waits for the workers below.
        workers.spawn(executor, [&]() -> Task<void> {
            while (!failed && next < count) {
                auto done = co_await work(next++);
                if (!done && !failed) failed.emplace(std::move(done).error());
            }
        });
    }
    co_await workers.close();
    if (failed) co_return std::move(*failed);
    co_return ok();
}

}  // namespace millrace::client
