// SPDX-License-Identifier: Apache-2.0
//
// Carries work from one event loop to another, in order. Waking another thread costs microseconds, so the courier
// collects the work of one turn of the sending loop and posts it as one batch.
// Thread rule: the sending executor. Lifetime: the receiving executor must outlive all work that was sent.
#pragma once

#include <cstddef>
#include <memory>

#include "common/runtime/executor.h"

namespace millrace::loops {

class Courier {
public:
    // A full batch leaves at once, so that the other loop can work while this one finishes a long turn.
    static constexpr std::size_t kBatchMax = 64;

    Courier(Executor from, Executor to);

    // Runs `work` on the receiving executor, never inside this call.
    void send(UniqueFunction<void()> work);

private:
    struct Outbox;
    const std::shared_ptr<Outbox> outbox_;  // shared with the pending flush, which may outlive the courier
};

}  // namespace millrace::loops
