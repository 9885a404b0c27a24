// SPDX-License-Identifier: Apache-2.0
#include "controller/workflow/jobs.h"

#include <algorithm>
#include <chrono>

#include "common/telemetry/log.h"

namespace millrace::controller::tables {

void Jobs::start(const std::string& name) {
    if (stopped()) return;
    std::shared_ptr<Job>& job = jobs_[name];
    if (job) {
        job->requested = true;
        return;
    }
    job = std::make_shared<Job>();
    gate_.spawn(runtime_.executor, [this, name, job] { return run(name, job); });
}

Task<void> Jobs::run(std::string name, std::shared_ptr<Job> job) {
    int failures = 0;
    while (!stopped() && !job->done) {
        Result<void> attempt;
        {
            const Permits::Permit permit = co_await attempts_.take();
            job->requested = false;
            if (!stopped()) attempt = co_await work_(name);
        }
        job->done = attempt.ok() && !job->requested;
        if (attempt || stopped()) continue;
        job->obstacle = attempt.error();
        if (++failures % 5 == 0) {
            MR_LOG_WARN("workflow is held up", {"workflow", what_ + " " + name}, {"by", attempt.error().to_string()});
        }
        const std::uint64_t longest_ms = std::uint64_t{32} << std::min(failures, 6);
        const std::chrono::milliseconds pause{runtime_.random.between(longest_ms / 2, longest_ms)};
        co_await job->changed.wait_until(runtime_.clock, runtime_.clock.now() + pause);
    }
    jobs_.erase(name);
    job->changed.notify_all();
}

Task<Result<void>> Jobs::finish(std::string name, Deadline deadline) {
    const std::string subject = what_ + " '" + name + "'";
    const Error closing{ErrorCode::kClosed,
                        "the controller is shutting down; " + subject + " continues when it is back", Fate::kUnknown};
    const Result<Gate::Pass> pass = gate_.enter();
    if (!pass) co_return closing;
    start(name);
    const std::shared_ptr<Job> job = jobs_.at(name);
    while (!job->done && !stopped() && !deadline.passed(runtime_.clock)) {
        co_await job->changed.wait_until(runtime_.clock, deadline.when());
    }
    if (job->done) co_return ok();
    if (stopped()) co_return closing;
    const std::string reason = job->obstacle ? "; held up by " + job->obstacle->to_string() : "";
    co_return Error{ErrorCode::kTimedOut, subject + " is still in progress" + reason, Fate::kUnknown};
}

void Jobs::stop() {
    gate_.shut();
    for (const auto& [name, job] : jobs_) job->changed.notify_all();
}

Task<void> Jobs::close() {
    stop();
    return gate_.close();
}

}  // namespace millrace::controller::tables
