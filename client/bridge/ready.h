// SPDX-License-Identifier: Apache-2.0
//
// The plumbing of when_ready(). Any thread.
#pragma once

#include "client/bridge/blocking_call.h"
#include "millrace/callbacks.h"

namespace millrace::client {

// Returns a function that may run under a lock, because it only posts `ready` to the client's thread.
inline Ready posted(const Home& home, Ready ready) {
    if (!ready) return {};
    return [executor = home.executor, ready = std::move(ready)] { post(executor, ready); };
}

// Runs the callback in `slot`, if there is one, and puts `next` there.
inline void fire(Ready& slot, Ready next = {}) {
    if (slot) slot();
    slot = std::move(next);
}

}  // namespace millrace::client
