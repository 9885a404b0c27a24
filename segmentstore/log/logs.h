// SPDX-License-Identifier: Apache-2.0
//
// The logs of the containers that a process serves, wherever their entries lie: in its own journal, or on the storage
// servers of a cluster.
// Thread rule: one executor. Lifetime: close() must have completed before destruction; the logs are closed before that.
#pragma once

#include <memory>
#include <string>

#include "common/base/result.h"
#include "common/model/ids.h"
#include "common/runtime/task.h"
#include "segmentstore/log/durable_log.h"

namespace millrace::log {

class Logs {
public:
    virtual ~Logs() = default;

    // Takes a log over: its epoch rises, durably, and its earlier owner can add nothing any more, in whichever process
    // it runs. A log that was closed here can be taken over again. In a cluster this waits for as long as too few
    // servers answer; trouble() says which. Errors: kFenced (another process took the log over meanwhile),
    // kFailedPrecondition (a living log of this process has it), kCorrupt, kNoSpace, kIo, kClosed.
    virtual Task<Result<std::unique_ptr<DurableLog>>> take_over(ContainerId log) = 0;

    // Why appends or takeovers wait, as a sentence for people; empty: they do not.
    virtual std::string trouble() const = 0;

    // Ends takeovers that wait, and reads that wait in logs which were just taken over: both end in kClosed.
    virtual Task<void> close() = 0;
};

}  // namespace millrace::log
