// SPDX-License-Identifier: Apache-2.0
//
// Helpers for a blocking class whose work happens in an executor-confined object. Any thread.
#pragma once

#include <algorithm>
#include <chrono>
#include <memory>

#include "client/client_core.h"

namespace millrace::client {

// Runs object->close() on the client's thread. Waits for it, unless the caller is a callback on that thread.
template <class Object>
void close_at_home(ClientCore& client, const std::shared_ptr<Object>& object) {
    if (client.home.is_here()) {
        client.gate.spawn(client.runtime.executor, [object]() -> Task<void> { co_await object->close(); });
        return;
    }
    (void)block_on<void>(client.home, [object]() -> Task<Result<void>> {
        co_await object->close();
        co_return ok();
    });
}

// Accepts any timeout, including milliseconds::max().
inline MonotonicTime end_of_timeout(const Clock& clock, std::chrono::milliseconds timeout) {
    return clock.now() + std::clamp<std::chrono::milliseconds>(timeout, {}, std::chrono::years{1});
}

}  // namespace millrace::client
