// SPDX-License-Identifier: Apache-2.0
#include "cli/flink/follower.h"

#include <algorithm>
#include <utility>

#include "common/base/text.h"

namespace millrace::cli::flink {
namespace {

// A job manager that takes over answers before it has recovered its jobs.
constexpr std::chrono::seconds kRecoveryTime{30};
// A little more than Flink's default cooldown between two rescales.
constexpr std::chrono::seconds kSlotsTime{35};
// A target that keeps changing in one direction must not postpone the rescale for ever.
constexpr int kWaitsMax = 3;

int highest(const Job& job, int Vertex::* field) { return std::ranges::max(job.vertices, {}, field).*field; }

}  // namespace

Follower::Follower(FollowOptions options, Send send, std::function<void(const std::string&)> say, Time now)
    : options_{std::move(options)}, flink_{std::move(send)}, say_{std::move(say)}, answered_at_{now} {}

Result<bool> Follower::step(Time now, const Result<std::size_t>& segments) {
    const Result<bool> going = segments ? follow(now, *segments) : Result<bool>{segments.error()};
    if (going) return going;
    const Error& error = going.error();
    if (segments && error.is(ErrorCode::kNotFound)) {
        if (!missing_since_) missing_since_ = now;
        if (!has_seen_job_ || now - *missing_since_ >= kRecoveryTime) {
            return Error{ErrorCode::kNotFound,
                         has_seen_job_ ? "job " + options_.job + " is gone" : "Flink has no job " + options_.job};
        }
        tell("Flink does not know the job any more; waiting 30 s for its recovery");
        return true;
    }
    // A proxy may answer for a job manager that is away.
    const bool passes = error.is(ErrorCode::kUnavailable) || error.is(ErrorCode::kTimedOut) ||
                        (has_seen_job_ && error.is(ErrorCode::kCorrupt));
    if (!passes) return error;
    // A cluster that runs only this job shuts down with it, often before the follower sees that the job has finished.
    if (has_seen_job_ && segments && *segments == 0 && now - answered_at_ >= kRecoveryTime) {
        tell("the stream is sealed and Flink has not answered for 30 s; nothing is left to follow");
        return false;
    }
    const std::string trouble =
        std::string{segments ? "cannot use Flink: " : "cannot see the stream: "} + error.detail();
    if (!has_seen_job_ && now - answered_at_ >= options_.timeout) return Error{error.code(), trouble};
    // The details of a network error differ between attempts.
    if (!said_.starts_with(trouble.substr(0, trouble.find(':')))) tell(trouble + "; trying again");
    return true;
}

Result<bool> Follower::follow(Time now, std::size_t segments) {
    if (options_.job.empty()) MR_TRY_VOID(find_job());
    MR_TRY(const Job job, flink_.job(options_.job));
    has_seen_job_ = true;
    missing_since_.reset();
    // The target may have changed while the follower could not look.
    if (now - std::exchange(answered_at_, now) > kRecoveryTime) wish_.reset();
    if (job.state == "FINISHED") {
        tell("the job has finished");
        return false;
    }
    if (job.state == "CANCELED" || job.state == "FAILED") {
        return Error{ErrorCode::kFailedPrecondition,
                     "job " + options_.job + (job.state == "FAILED" ? " has failed" : " was cancelled")};
    }
    if (job.state != "RUNNING") {
        tell("the job is " + job.state + "; waiting until it runs" +
             (job.state == "CREATED" ? ", which needs a slot for each subtask of its lower bound" : ""));
    } else if (segments == 0) {
        tell("the stream is sealed; the job keeps its parallelism until it has read the rest");
    } else {
        MR_TRY_VOID(rescale(now, job, segments));
    }
    return true;
}

Result<void> Follower::find_job() {
    const Result<std::vector<std::string>> jobs = flink_.unfinished_jobs();
    if (!jobs && jobs.error().is(ErrorCode::kNotFound))
        return Error{ErrorCode::kCorrupt, "the address has no /jobs, so it is not that of Flink's REST API"};
    MR_TRY_VOID(jobs);
    if (jobs->empty()) return Error{ErrorCode::kUnavailable, "it runs no job"};
    if (jobs->size() > 1) {
        return Error{ErrorCode::kFailedPrecondition,
                     "Flink runs " + counted(jobs->size(), "job") + "; choose one with --job: " + join(*jobs, ", ")};
    }
    options_.job = jobs->front();
    tell("following job " + options_.job);
    return ok();
}

Result<void> Follower::rescale(Time now, const Job& job, std::size_t segments) {
    const auto tasks = static_cast<int>((segments - 1) / static_cast<std::size_t>(options_.segments_per_task) + 1);
    const int allowed = std::clamp(tasks, options_.least, options_.most);
    const int target = std::min(allowed, highest(job, &Vertex::most));
    std::string facts = counted(segments, "segment");
    if (target != tasks)
        facts += target < allowed ? " (the job's maximum parallelism applies)"
                                  : (target < tasks ? " (--max applies)" : " (--min applies)");

    const auto bound = [&](const Vertex& vertex) { return std::min(target, vertex.most); };
    const bool up = std::ranges::any_of(job.vertices, [&](const Vertex& one) { return bound(one) > one.upper; });
    const bool down = std::ranges::any_of(job.vertices, [&](const Vertex& one) { return bound(one) < one.upper; });
    if (!up && !down) {
        wish_.reset();
        return explain_rest(now, job, facts);
    }
    if (!wish_ || wish_->up != up) wish_ = Wish{target, up, now, now};
    if (std::exchange(wish_->target, target) != target) wish_->stable_since = now;

    const std::string change = std::string{up ? "up" : "down"} + " from " +
                               std::to_string(highest(job, &Vertex::upper)) + " to " + std::to_string(target);
    // Flink gathers metrics only after a question, so the follower asks throughout the wait.
    MR_TRY(const std::string reason, up ? Result<std::string>{std::string{}} : reason_to_stay(job));
    const std::chrono::seconds wait{up ? options_.up_after_seconds : options_.down_after_seconds};
    if (now - wish_->stable_since < wait && now - wish_->since < kWaitsMax * wait) {
        tell(facts + ": will scale " + change + " if that lasts " + std::to_string(wait.count()) + " s");
        return ok();
    }
    if (!reason.empty()) {
        tell(facts + ": not scaling " + change + " while " + reason);
        return ok();
    }
    std::vector<Vertex> wanted = job.vertices;
    for (Vertex& vertex : wanted) {
        // Only a step down has checked the backlog, so a step up shrinks no vertex.
        vertex.upper = up ? std::max(vertex.upper, bound(vertex)) : bound(vertex);
        vertex.lower = std::min(options_.least, vertex.upper);
    }
    MR_TRY_VOID(flink_.set_bounds(options_.job, wanted));
    wish_.reset();
    short_since_.reset();
    tell(facts + ": scaling " + change);
    return ok();
}

Result<std::string> Follower::reason_to_stay(const Job& job) {
    if (options_.ignore_backlog) return std::string{};
    MR_TRY(const std::optional<std::uint64_t> bytes, flink_.backlog_bytes(options_.job, job.vertices));
    if (!bytes) return std::string{"no source of the job reports pendingBytes; --ignore-backlog skips this check"};
    if (*bytes <= static_cast<std::uint64_t>(options_.backlog_mib) << 20) return std::string{};
    return "the job's backlog exceeds " + std::to_string(options_.backlog_mib) + " MiB";
}

Result<void> Follower::explain_rest(Time now, const Job& job, const std::string& facts) {
    const int running = highest(job, &Vertex::running);
    const int upper = highest(job, &Vertex::upper);
    const std::string runs = facts + ": the job runs with parallelism " + std::to_string(running);
    if (running >= upper) short_since_.reset();
    if (running == upper) {
        tell(runs);
        return ok();
    }
    if (running < upper) {
        if (!short_since_) short_since_ = now;
        MR_TRY(const int free, flink_.free_slots());
        // The scheduler takes the free slots at once, and uses them after its cooldown. So only a long wait tells.
        if (free == 0 && now - *short_since_ >= kSlotsTime) {
            tell(runs + " instead of " + std::to_string(upper) +
                 ", and Flink has no free slot; add task managers, or lower --max");
            return ok();
        }
    }
    tell(runs + "; Flink changes it to " + std::to_string(upper) + " after its cooldown, if it has the slots");
    return ok();
}

void Follower::tell(const std::string& sentence) {
    if (sentence != std::exchange(said_, sentence)) say_(sentence);
}

}  // namespace millrace::cli::flink
