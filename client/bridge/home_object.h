// SPDX-License-Identifier: Apache-2.0
//
// Helpers for a blocking class whose work happens in an executor-confined object. Any thread.
#pragma once

#include <algorithm>
#include <chrono>
#include <memory>

#include "client/client_core.h"
#include "millrace/callbacks.h"

namespace millrace::client {

// Runs the task that ends an object's background work, and returns at once. The client's destructor waits for the task.
// An object may outlive its client, and then the task keeps the client's thread alive instead.
inline void end_in_background(ClientCore& client, UniqueFunction<Task<void>()> end) {
    spawn(client.runtime.executor,
          [&gate = client.gate, owner = client.owner.lock(), end = std::move(end)]() mutable -> Task<void> {
              const Result<Gate::Pass> pass = gate.enter();
              if (pass) owner.reset();
              co_await end();
              end = nullptr;
          });
}

// Like end_in_background(), but waits for the task, unless the caller is a callback on the client's thread.
inline void end_at_home(ClientCore& client, UniqueFunction<Task<void>()> end) {
    if (client.home.is_here()) return end_in_background(client, std::move(end));
    (void)block_on<void>(client.home, [&end]() -> Task<Result<void>> {
        co_await end();
        co_return ok();
    });
}

template <class Object>
void close_at_home(ClientCore& client, const std::shared_ptr<Object>& object) {
    end_at_home(client, [object]() -> Task<void> { co_await object->close(); });
}

// Like block_on(), but returns at once. So `start` must own what it uses.
template <class T>
void start_at_home(ClientCore& client, UniqueFunction<Task<Result<T>>()> start, Completion<T> done) {
    if (!done) done = [](const Result<T>&) {};
    if (ForkWatch::is_child()) return done(forked_error());
    spawn(client.runtime.executor,
          [&gate = client.gate, start = std::move(start), done = std::move(done)]() mutable -> Task<void> {
              const Result<Gate::Pass> pass = gate.enter();
              if (!pass) co_return done(pass.error());
              Result<T> result = co_await start();
              start = nullptr;
              std::exchange(done, nullptr)(std::move(result));
          });
}

// Accepts any timeout, including milliseconds::max().
inline MonotonicTime end_of_timeout(const Clock& clock, std::chrono::milliseconds timeout) {
    return clock.now() + std::clamp<std::chrono::milliseconds>(timeout, {}, std::chrono::years{1});
}

}  // namespace millrace::client
