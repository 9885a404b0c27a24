// SPDX-License-Identifier: Apache-2.0
//
// Runs one idempotent job per name and retries it with backoff until it succeeds.
// Thread rule: one executor. Lifetime: close() must have completed before destruction.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "common/runtime/gate.h"
#include "common/runtime/permits.h"
#include "common/runtime/runtime.h"

namespace millrace::controller::tables {

class Jobs {
public:
    using Work = std::function<Task<Result<void>>(std::string name)>;

    // `what` precedes the name in messages.
    Jobs(Runtime runtime, std::string what, Work work)
        : runtime_{runtime}, what_{std::move(what)}, work_{std::move(work)} {}

    // The job ends after a successful attempt that began after this call.
    void start(const std::string& name);
    // Starts the job and waits until it ends. Errors: kTimedOut (the job keeps running), kClosed.
    Task<Result<void>> finish(std::string name, Deadline deadline);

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
    const std::string what_;
    const Work work_;
    std::map<std::string, std::shared_ptr<Job>> jobs_;
    Permits attempts_{64};
    Gate gate_;
};

}  // namespace millrace::controller::tables
