// SPDX-License-Identifier: Apache-2.0
//
// The callbacks of calls that do not wait. All run on the client's thread, so they must not block.
#pragma once

#include <functional>
#include <memory>
#include <mutex>

#include "common/base/result.h"

namespace millrace {

// Runs exactly once, with the result that the waiting form of the call would return.
template <class T>
using Completion = std::function<void(Result<T>)>;

// Runs exactly once: when the next attempt may succeed, at a when_ready() with an empty callback, or when its object is
// destroyed. So the attempt may still find nothing to do. An object keeps any number of these.
using Ready = std::function<void()>;

// The base of the objects that coroutines can await with <millrace/asio.h>.
class AwaitableObject {
public:
    // The coroutines share this state, which outlives the object.
    struct Awaits {
        std::mutex mutex;  // held during each of their calls of the object
        bool is_destroyed = false;
        std::shared_ptr<void> waiters;
    };
    const std::shared_ptr<Awaits>& awaits() const { return awaits_; }

protected:
    AwaitableObject() = default;
    AwaitableObject(const AwaitableObject& /*other*/) {}
    AwaitableObject& operator=(const AwaitableObject& /*other*/) { return *this; }  // NOLINT(*-self-assignment, cert-*)
    ~AwaitableObject() { end_awaits(); }

    // No coroutine calls the object afterwards. A destructor begins with this if they may run on another thread.
    void end_awaits() {
        const std::lock_guard lock{awaits_->mutex};
        awaits_->is_destroyed = true;
    }

private:
    const std::shared_ptr<Awaits> awaits_ = std::make_shared<Awaits>();
};

}  // namespace millrace
