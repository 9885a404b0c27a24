// SPDX-License-Identifier: Apache-2.0
//
// Moves computations of about a millisecond, such as compression, off an event loop. They run one at a time, so other
// users of the pool never wait behind many of them.
// Thread rule: one executor. Lifetime: outlives its calls.
#pragma once

#include <cstddef>
#include <type_traits>
#include <utility>

#include "common/runtime/blocking_pool.h"
#include "common/runtime/permits.h"

namespace millrace {

class Offload {
public:
    // Until this call, all work runs on the loop.
    void use(BlockingPool& pool) { pool_ = &pool; }

    // `work` passes over about this many bytes. It may read what the calling coroutine keeps unchanged meanwhile.
    template <class F, class R = std::invoke_result_t<F&>>
    Task<R> run(std::size_t bytes, F work) {
        if (pool_ == nullptr || bytes < kWorthAThreadBytes) co_return work();
        const Permits::Permit turn = co_await turns_.take();
        co_return co_await run_blocking(*pool_, std::move(work));
    }

private:
    // Less takes the loop no longer than the way to another thread and back.
    static constexpr std::size_t kWorthAThreadBytes = std::size_t{16} * 1024;

    BlockingPool* pool_ = nullptr;
    Permits turns_{1};
};

}  // namespace millrace
