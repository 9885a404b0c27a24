// SPDX-License-Identifier: Apache-2.0
//
// A worker with state for each key, as steps that work on any runtime (docs/internals/decisions/workers.md). Its driver
// repeats them in this order: gather(); then move_ranges() if it has moves, or scan() if that is due; otherwise
// load() if rows are missing, handle(), and commit() if one is due. An error of any step ends the worker, except for
// kTruncated from gather(). Thread rule: one step at a time. The coroutines run on the client's executor, and the other
// steps on any thread. Lifetime: leave() or stop() must have completed before destruction.
#pragma once

#include <memory>

#include "client/client_core.h"
#include "client/keyed/doorbell.h"
#include "millrace/reader_group.h"

namespace millrace::client::keyed {

class WorkerCore {
public:
    static Task<Result<std::shared_ptr<WorkerCore>>> join(ClientCore& client, GroupName group, StateOptions options);
    virtual ~WorkerCore() = default;

    // Chooses the range for the next steps, and takes its events. kWorked: some step has work.
    virtual Result<StateWorker::Outcome> gather() = 0;
    // Whether it has got or lost a range.
    virtual bool has_moves() const = 0;
    virtual Task<Result<void>> move_ranges() = 0;
    // Looks in the table for timers that are due, and rings the doorbell.
    virtual bool is_scan_due() const = 0;
    virtual Task<Result<void>> scan() = 0;
    virtual bool lacks_rows() const = 0;
    virtual Task<Result<void>> load() = 0;
    // Runs the handler until the step's time or the memory is used up, and leaves the other events waiting. After an
    // error, call confirm().
    virtual Result<void> handle() = 0;
    // A worker that has lost its range may have read states that are newer than its events. So `error` counts, and is
    // returned, only if it still has the range.
    virtual Task<Result<void>> confirm(Error error) = 0;
    virtual bool is_commit_due() const = 0;
    // A failure that can pass ends only the range, and the next commit pauses.
    virtual Task<Result<void>> commit() = 0;

    // Commits the handled events of all ranges, before leave().
    virtual Task<Result<void>> finish() = 0;
    virtual Task<Result<void>> leave() = 0;
    // Stops without telling the controller.
    virtual Task<void> stop() = 0;

    // Adds the event for which the program's function was running to an error about its exception.
    virtual Error about_running_event(const Error& error) const = 0;
    virtual std::size_t memory_used() const = 0;

    // These three are for any thread. interrupt() ends handle() after the current event, or the pause before a commit.
    virtual void interrupt() = 0;
    virtual Doorbell& doorbell() = 0;
    virtual ReaderStats stats() const = 0;
};

}  // namespace millrace::client::keyed
