// SPDX-License-Identifier: Apache-2.0
//
// The plumbing of when_ready(). Any thread.
#pragma once

#include <vector>

#include "client/bridge/blocking_call.h"
#include "millrace/callbacks.h"

namespace millrace::client {

// Returns a function that may run under a lock, because it only posts `ready` to the client's thread.
inline Ready posted(const Home& home, Ready ready) {
    if (!ready) return {};
    return [executor = home.executor, ready = std::move(ready)] { post(executor, ready); };
}

inline void fire(const Ready& ready) {
    if (ready) ready();
}

// The callbacks that wait for one object. Its mutex guards them.
class ReadyList {
public:
    // An empty callback fires the others.
    void add(Ready ready) {
        if (!ready) return fire();
        waiting_.push_back(std::move(ready));
    }
    void fire() {
        for (const Ready& ready : waiting_) ready();
        waiting_.clear();
    }

private:
    std::vector<Ready> waiting_;
};

}  // namespace millrace::client
