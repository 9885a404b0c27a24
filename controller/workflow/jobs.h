// SPDX-License-Identifier: Apache-2.0
//
// Runs one job per name. A job takes idempotent steps, and retries a failed step with backoff until it succeeds.
// Thread rule: one executor. Lifetime: close() must have completed before destruction.
#pragma once

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "common/runtime/backoff.h"
#include "common/runtime/gate.h"
#include "common/runtime/permits.h"
#include "common/runtime/runtime.h"

namespace millrace::controller::workflow {

// Limits the jobs that take steps concurrently. A job that waits does not count, so a blocked one delays no others.
inline constexpr std::size_t kRunsAtOnce = 64;

class Jobs {
public:
    // The work that remains after a step.
    struct Next {
        bool done = true;
        std::optional<std::string> after = {};  // run the job of this name before the next step
    };
    using Step = std::function<Task<Result<Next>>(std::string name)>;

    struct Kind {
        std::string what;  // precedes the name in messages
        Backoff backoff{std::chrono::milliseconds{32}, std::chrono::milliseconds{1024}, 1};
        const char* log_key = nullptr;  // if set, warnings give the bare name under this key
    };

    Jobs(Runtime runtime, Kind kind, Step step) : runtime_{runtime}, kind_{std::move(kind)}, step_{std::move(step)} {}

    // The job ends after a step that began after this call and left no work.
    void start(const std::string& name);
    // Starts the job and waits until it ends. Errors: kTimedOut (the job keeps running), kClosed.
    Task<Result<void>> finish(std::string name, Deadline deadline);
    bool running(const std::string& name) const { return jobs_.contains(name); }

    // Asks all jobs and waiters to stop after their current step. Does not wait for them.
    void stop();
    bool stopped() const { return gate_.closed(); }
    Task<void> close();

private:
    struct Job {
        bool requested = true;
        bool done = false;
        std::optional<Error> obstacle;
        Signal changed;
    };
    Task<void> run(std::string name, std::shared_ptr<Job> job);

    Runtime runtime_;
    const Kind kind_;
    const Step step_;
    std::map<std::string, std::shared_ptr<Job>> jobs_;
    Permits turns_{kRunsAtOnce};
    Gate gate_;
};

}  // namespace millrace::controller::workflow
