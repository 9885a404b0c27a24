// SPDX-License-Identifier: Apache-2.0
//
// Calls a coroutine from a thread that has no executor. Only tests and benchmarks use it.
#pragma once

#include <optional>
#include <type_traits>
#include <utility>

#include "common/base/mutex.h"
#include "common/runtime/executor.h"
#include "common/runtime/task.h"

namespace millrace {

// Runs the coroutine on `executor` and blocks the calling thread, which must not be the executor's,
// until it has ended. Its result must not be void. The executor keeps running until then.
template <class F, class R = typename std::invoke_result_t<F&>::value_type>
R block_on(const Executor& executor, F start) {
    struct {
        Mutex mutex;
        ConditionVariable set;
        std::optional<R> result MR_GUARDED_BY(mutex);
    } done;
    spawn(executor, [&done, start = std::optional<F>{std::move(start)}]() mutable -> Task<void> {
        R result = co_await (*start)();
        start.reset();
        const MutexLock lock{done.mutex};
        done.result.emplace(std::move(result));
        // Notify under the lock, because the waiter may destroy `done` as soon as the lock is released.
        done.set.notify_one();
    });
    const MutexLock lock{done.mutex};
    while (!done.result) done.set.wait(done.mutex);
    return std::move(*done.result);
}

}  // namespace millrace
