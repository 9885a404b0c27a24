// SPDX-License-Identifier: Apache-2.0
//
// Runs many small calls with bounded concurrency.
// Thread rule: executor-confined.
#pragma once

#include <algorithm>
#include <cstddef>
#include <optional>
#include <utility>
#include <vector>

#include "common/base/result.h"
#include "common/runtime/gate.h"

namespace millrace {

// Calls `work` for each number below `count`, at most `limit` at a time. After an error it starts no new call, waits
// for those under way, and returns that error. `work` lives in the waiting caller's frame.
template <class Work>
Task<Result<void>> for_each_at_once(Executor executor, std::size_t count, const Work& work, std::size_t limit = 16) {
    std::optional<Error> failed;
    std::size_t next = 0;
    Gate workers;
    for (std::size_t i = 0; i < std::min(limit, count); ++i) {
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

// The same for each of `items`. The limit suits calls between servers.
template <class Item, class Work>
Task<Result<void>> for_each_at_once(std::vector<Item> items, Work work, std::size_t limit = 64) {
    const Executor executor = co_await this_executor();
    const auto work_on = [&](std::size_t index) { return work(items[index]); };
    co_return co_await for_each_at_once(executor, items.size(), work_on, limit);
}

}  // namespace millrace
