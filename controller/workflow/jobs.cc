// SPDX-License-Identifier: Apache-2.0
#include "controller/workflow/jobs.h"

#include "common/telemetry/log.h"

namespace millrace::controller::workflow {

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
    constexpr int kFailuresPerWarning = 5;
    Backoff backoff = kind_.backoff;
    int failures = 0;
    std::optional<Permits::Permit> turn;
    while (!stopped() && !job->done) {
        if (!turn) turn.emplace(co_await turns_.take());
        if (stopped()) break;
        job->requested = false;
        const Result<Next> next = co_await step_(name);
        job->done = next && next->done && !job->requested;
        if (stopped()) break;
        if (next) {
            backoff.reset();
            failures = 0;
            job->obstacle.reset();
            if (!next->after) continue;
            turn.reset();  // the other job may need it
            (void)co_await finish(*next->after, Deadline::never());
            continue;
        }
        turn.reset();
        job->obstacle = next.error();
        if (++failures % kFailuresPerWarning == 0) {
            const bool bare = kind_.log_key != nullptr;
            MR_LOG_WARN("workflow is held up",
                        {bare ? kind_.log_key : "workflow", bare ? name : kind_.what + " " + name},
                        {"by", next.error().to_string()});
        }
        co_await job->changed.wait_until(runtime_.clock, runtime_.clock.now() + backoff.next(runtime_.random));
    }
    turn.reset();
    jobs_.erase(name);
    job->changed.notify_all();
}

Task<Result<void>> Jobs::finish(std::string name, Deadline deadline) {
    const std::string subject = kind_.what + " '" + name + "'";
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

}  // namespace millrace::controller::workflow
