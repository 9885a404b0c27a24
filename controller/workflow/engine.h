// SPDX-License-Identifier: Apache-2.0
//
// Executes the intents of streams step by step, with at most one run per stream. A run retries a failed step with
// backoff. After a restart, the engine finds unfinished work in the list of intents.
// Thread rule: one executor. Lifetime: close() must have completed before destruction.
#pragma once

#include <string>

#include "controller/workflow/jobs.h"
#include "controller/workflow/steps.h"

namespace millrace::controller::workflow {

class Engine {
public:
    Engine(Runtime runtime, store::StreamStore& store, segments::Segments& segments,
           std::uint64_t epochs_before_head = kAllEpochs);

    // The participant must stay alive until close() has completed.
    void set_participant(Participant& participant) { steps_.set_participant(participant); }
    Participant* participant() const { return steps_.participant(); }
    Shedding& shedding() { return steps_.shedding(); }

    // Starts a run for every stream with an intent.
    Task<Result<void>> resume();
    // Ensures that a run executes the stream's intent, if it has one. Call this after storing an intent.
    void kick(const StreamName& name) { jobs_.start(name.to_string()); }
    // Calls kick() and waits until the stream has no intent left. Errors: kTimedOut (names the obstacle; the run
    // continues), kClosed.
    Task<Result<void>> settled(StreamName name, Deadline deadline);

    // Call this before storing a record whose intent scales a topic, because a scale that waits blocks all other
    // changes. It returns once the affected partitions have none of Kafka's transactions, and hold new ones back until
    // the seal. It also returns if the open ones should end in their usual time.
    // kFailedPrecondition: one stays open for longer.
    Task<Result<void>> hold_transactions(StreamName name, const records::StreamRecord& planned) {
        return steps_.hold_transactions(std::move(name), planned, kQuietMomentWait);
    }

    // Asks all runs and waiters to stop after their current step. Does not wait for them.
    void stop() {
        steps_.stop();
        jobs_.stop();
    }
    Task<void> close() {
        steps_.stop();
        return jobs_.close();
    }

private:
    Task<Result<Jobs::Next>> step(std::string text);

    store::StreamStore& store_;
    Steps steps_;
    Jobs jobs_;
};

}  // namespace millrace::controller::workflow
