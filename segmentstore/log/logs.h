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
#include "common/runtime/executor.h"
#include "common/runtime/task.h"
#include "segmentstore/log/durable_log.h"

namespace millrace::log {

class Logs {
public:
    virtual ~Logs() = default;

    // Takes a log over: durably raises its epoch and fences the previous owner, in any process. A log that was closed
    // here can be taken over again. In a cluster, the call waits for as long as too few servers answer; trouble() names
    // them.
    // Errors: kFenced (another process took the log over meanwhile), kFailedPrecondition (the log is still open in this
    // process), kCorrupt, kNoSpace, kIo, kClosed.
    virtual Task<Result<std::unique_ptr<DurableLog>>> take_over(ContainerId log) = 0;
    // The same for a container that runs on another loop; see DurableLog::writes_on_far_loop().
    virtual Task<Result<std::unique_ptr<DurableLog>>> take_over_for(ContainerId log, Executor /*loop*/) {
        return take_over(log);
    }

    // Explains why appends or takeovers are waiting; empty if they are not.
    virtual std::string trouble() const = 0;

    // Starts to get rid of all entries that the open logs have had so far. It asks their owners to truncate them.
    virtual void erase() {}
    // Explains why erase() has not finished; empty once it has.
    virtual std::string erasure_obstacle() const { return {}; }

    // Fails waiting takeovers with kClosed, and likewise waiting reads in logs that were just taken over.
    virtual Task<void> close() = 0;
};

}  // namespace millrace::log
