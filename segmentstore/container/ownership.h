// SPDX-License-Identifier: Apache-2.0
//
// Proves that a container's owner still owns the log before it answers from memory, because a new owner may have
// changed the state. All answers that need proof while a check is running share the next check.
// Thread rule: the container's executor. Lifetime: close() must have completed before destruction; the log outlives it.
#pragma once

#include <chrono>
#include <functional>

#include "common/base/result.h"
#include "common/base/strong_id.h"
#include "common/runtime/clock.h"
#include "common/runtime/gate.h"
#include "common/runtime/signal.h"
#include "segmentstore/log/durable_log.h"

namespace millrace::container {

// The sequence number of an ownership check. OwnershipCheck{} means no check, and always counts as passed.
using OwnershipCheck = StrongId<std::uint64_t, struct OwnershipCheckTag>;

class Ownership {
public:
    // The delay before retrying an inconclusive check.
    static constexpr std::chrono::milliseconds kRetry{100};

    struct Events {
        std::function<void()> confirmed;  // more checks have passed
        std::function<void(Error)> lost;  // called at most once; no check passes afterwards
    };

    Ownership(Clock& clock, log::DurableLog& log, Events events);
    ~Ownership();

    void start(const Executor& executor);
    Task<void> close();

    // Requests a check. It starts after this call, because an earlier check cannot vouch for the current state.
    OwnershipCheck ask();
    bool passed(OwnershipCheck check) const { return check <= passed_; }

private:
    Task<void> check_loop();

    Clock& clock_;
    log::DurableLog& log_;
    const Events events_;
    OwnershipCheck asked_;
    OwnershipCheck begun_;
    OwnershipCheck passed_;
    bool closed_ = false;
    Signal work_;
    Gate gate_;
};

}  // namespace millrace::container
