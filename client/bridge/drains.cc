// SPDX-License-Identifier: Apache-2.0
#include "client/bridge/drains.h"

#include <algorithm>
#include <utility>

namespace millrace::client {

void Drains::add(DrainPtr drain) {
    note_write(*drain);
    if (home_.is_here()) {
        open_.insert(std::move(drain));
        return;
    }
    post(home_.executor, [this, drain = std::move(drain)] { open_.insert(drain); });
}

Task<bool> Drains::finish_all() {
    is_finishing_ = true;
    return wait_for({open_.begin(), open_.end()});
}

void Drains::finish(DrainPtr drain) {
    if (home_.is_here()) {
        gate_.spawn(home_.executor, [this, drain]() -> Task<void> { co_await wait_for({drain}); });
        return;
    }
    (void)block_on<bool>(home_, [&]() -> Task<Result<bool>> { co_return co_await wait_for({drain}); });
}

Task<bool> Drains::wait_for(std::vector<DrainPtr> drains) {
    const std::uint64_t wait = ++waits_;
    const MonotonicTime deadline = clock_.now() + limit_;
    for (const DrainPtr& drain : drains) {
        if (!std::exchange(drain->has_begun_, true)) gate_.spawn(home_.executor, [this, drain] { return run(drain); });
    }
    bool have_ended = true;
    for (const DrainPtr& drain : drains) {
        while (!drain->has_ended_ && drain->waits_before_write_ >= expired_wait_ && clock_.now() < deadline)
            co_await ended_.wait_until(clock_, deadline);
        if (drain->has_ended_) continue;
        if (clock_.now() >= deadline) expired_wait_ = std::max(expired_wait_, wait);
        drain->give_up();
        have_ended = false;
    }
    co_return have_ended;
}

Task<void> Drains::run(DrainPtr drain) {
    co_await drain->flush();
    drain->give_up();
    drain->has_ended_ = true;
    open_.erase(drain);
    ended_.notify_all();
    // Only the client's gate waits for this. It may call a controller that is away, which would delay each destructor.
    co_await drain->stop();
}

}  // namespace millrace::client
