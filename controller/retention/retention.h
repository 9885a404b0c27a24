// SPDX-License-Identifier: Apache-2.0
//
// Applies all retention policies once per period, to many streams concurrently. A failed stream is counted and retried
// in the next period without affecting the others. Warnings are rate-limited. age_clock.h explains how events age.
// Thread rule: one executor. Lifetime: close() must have completed before destruction.
#pragma once

#include <chrono>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "common/runtime/gate.h"
#include "common/runtime/signal.h"
#include "common/telemetry/rate_limit.h"
#include "controller/retention/keeper.h"
#include "controller/workflow/share.h"

namespace millrace::controller::retention {

class Retention {
public:
    Retention(Runtime runtime, store::StreamStore& store, segments::Segments& segments, workflow::Engine& engine,
              workflow::Share& share = workflow::Share::everything())
        : runtime_{runtime},
          share_{share},
          store_{store},
          age_clock_{runtime, store},
          keeper_{runtime, store, segments, engine, age_clock_} {}

    // Starts a round now and one every `period`. A slow round delays the next.
    void start(std::chrono::nanoseconds period);
    // Checks every stream of this controller's share once.
    Task<void> round();
    const AgeClock& age_clock() const { return age_clock_; }

    // Ends the round after the streams in progress. Does not wait.
    void stop();
    Task<void> close();

private:
    // The results of a round.
    struct Tally {
        std::size_t streams = 0;
        std::size_t failed = 0;
        std::size_t kept_for_readers = 0;
        std::optional<std::string> first_failed;
        std::optional<Error> error;
    };

    Task<Result<void>> set_clock();
    Task<Result<void>> keep_all(std::shared_ptr<Tally> tally);
    Task<void> keep_some(std::vector<StreamName> streams, std::shared_ptr<Tally> tally);
    void tell(const Tally& tally, const Result<void>& listed);
    // Logs that a reader group delays truncation. Logs once per stream, for as long as the stream has subscribers.
    void warn_kept(const StreamName& stream, const stream::ReaderGroupName& group);

    Runtime runtime_;
    workflow::Share& share_;
    store::StreamStore& store_;
    AgeClock age_clock_;
    Keeper keeper_;
    RetentionMetrics metrics_;
    RateLimit warnings_{std::chrono::minutes{1}};
    std::set<StreamName> warned_kept_;
    bool stopped_ = false;
    Signal stopping_;
    Gate gate_;
};

}  // namespace millrace::controller::retention
