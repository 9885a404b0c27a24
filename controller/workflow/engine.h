// SPDX-License-Identifier: Apache-2.0
//
// Executes the intents of streams step by step, with at most one run per stream. A run retries a failed step with
// backoff. After a restart, the engine finds unfinished work in the list of intents.
// Thread rule: one executor. Lifetime: close() must have completed before destruction.
#pragma once

#include <chrono>
#include <map>
#include <memory>
#include <optional>

#include "common/runtime/gate.h"
#include "common/runtime/signal.h"
#include "controller/workflow/steps.h"

namespace millrace::controller::workflow {

// Limits the runs that execute steps concurrently. A paused run does not count, so a blocked stream delays no others.
inline constexpr std::size_t kRunsAtOnce = 64;

class Engine {
public:
    Engine(Runtime runtime, store::StreamStore& store, segments::Segments& segments)
        : runtime_{runtime}, store_{store}, steps_{runtime, store, segments} {}

    // The participant must stay alive until close() has completed.
    void set_participant(Participant& participant) { steps_.set_participant(participant); }
    Participant* participant() const { return steps_.participant(); }

    // Starts a run for every stream with an intent.
    Task<Result<void>> resume();
    // Ensures that a run executes the stream's intent, if it has one. Call this after storing an intent.
    void kick(StreamName name);
    // Calls kick() and waits until the stream has no intent left. Errors: kTimedOut (names the obstacle; the run
    // continues), kClosed.
    Task<Result<void>> settled(StreamName name, Deadline deadline);

    // Asks all runs and waiters to stop after their current step. Does not wait for them.
    void stop();
    Task<void> close();

private:
    struct Run {
        bool again = false;  // an intent may have been stored since the run last read the record
        bool over = false;
        std::optional<Error> last_error;
        Signal ended;
    };

    std::shared_ptr<Run> start(StreamName name);
    Task<void> drive(StreamName name, std::shared_ptr<Run> run);
    // Releases this run's concurrency slot while it waits, because the other stream's run may need it.
    Task<void> wait_for(StreamName other);
    Task<void> take_turn();
    void end_turn();

    Runtime runtime_;
    store::StreamStore& store_;
    Steps steps_;
    std::map<StreamName, std::shared_ptr<Run>> runs_;
    std::size_t driving_ = 0;  // the number of runs that hold a concurrency slot
    bool stopped_ = false;
    Signal turn_;
    Signal stopping_;
    Gate gate_;
};

}  // namespace millrace::controller::workflow
