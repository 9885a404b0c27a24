// SPDX-License-Identifier: Apache-2.0
#include "cli/flink/follower.h"

#include <algorithm>
#include <cmath>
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
// A subtask needs spare time to catch up after a restart. The gap between the two shares prevents a swing.
constexpr double kBusyWanted = 0.7;
constexpr double kBusySaturated = 0.9;
// Flink refreshes its metrics every 10 s by default.
constexpr std::chrono::seconds kMeasureEvery{5};
constexpr std::chrono::seconds kSampleEvery{20};
// The first rise after a restart may only mean that the source has measured its backlog.
constexpr int kRisesMin = 2;

int highest(const Job& job, int Vertex::* field) { return std::ranges::max(job.vertices, {}, field).*field; }

int bound(const Vertex& vertex, int target) { return std::min(std::max(target, vertex.lower), vertex.most); }

// A hot subtask keeps its excess at any parallelism, and only the rest of the load spreads. That alone is no reason to
// grow, because more subtasks do not help a single key.
int subtasks_for(const Busy& busy, int running) {
    const double usual = running > 1 ? (busy.total - busy.hottest) / (running - 1) : busy.total;
    const double skewed = usual * running / std::max(kBusyWanted - (busy.hottest - usual), 0.05);
    return static_cast<int>(std::ceil(std::max(busy.total / kBusyWanted, std::min<double>(skewed, running))));
}

// Flink does not tell which vertices have a parallelism of their own. The job's is the default, if a vertex still has
// that, and else the one that explains most vertices.
int common_parallelism(const Job& job, int configured) {
    int best = 0;
    std::ptrdiff_t votes_max = -1;
    for (const Vertex& candidate : job.vertices) {
        if (candidate.upper == configured && candidate.most > configured && candidate.lower == 1) return configured;
        const auto votes = std::ranges::count_if(
            job.vertices, [&](const Vertex& one) { return bound(one, candidate.upper) == one.upper; });
        if (votes > votes_max) {
            votes_max = votes;
            best = candidate.upper;
        }
    }
    return best;
}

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
    if (now - std::exchange(answered_at_, now) > kRecoveryTime) {
        wish_.reset();
        load_.reset();
    }
    if (job.state == "FINISHED") {
        tell("the job has finished");
        return false;
    }
    if (job.state == "CANCELED" || job.state == "FAILED") {
        return Error{ErrorCode::kFailedPrecondition,
                     "job " + options_.job + (job.state == "FAILED" ? " has failed" : " was cancelled")};
    }
    if (job.state != "RUNNING") {
        load_.reset();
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

Result<Job> Follower::unpinned(const Job& job) {
    int configured = 0;
    if (!has_found_pins_) {
        MR_TRY(configured, flink_.default_parallelism(options_.job));
        for (const std::string& word : options_.pins) {
            const auto matches = [&](const Vertex& one) { return one.id == word || one.name.find(word) != word.npos; };
            if (std::ranges::none_of(job.vertices, matches)) {
                std::vector<std::string> names;
                for (const Vertex& vertex : job.vertices) names.push_back("'" + vertex.name + "'");
                return Error{ErrorCode::kFailedPrecondition,
                             "--pin " + word + " matches no vertex; the job has " + join(names, ", ")};
            }
            for (const Vertex& vertex : job.vertices) {
                if (matches(vertex)) pin(vertex, "--pin names it");
            }
        }
        has_found_pins_ = true;
    }
    Job movable = job;
    const auto is_pinned = [&](const Vertex& vertex) { return pinned_.contains(vertex.id); };
    std::erase_if(movable.vertices, is_pinned);
    const int common = common_parallelism(movable, configured);
    for (const Vertex& vertex : movable.vertices) {
        if (bound(vertex, common) == vertex.upper) continue;
        if (configured > 0 && common != configured) {
            return Error{ErrorCode::kFailedPrecondition,
                         "the job was rescaled before, and its vertices differ in parallelism; name those that keep "
                         "their own with --pin"};
        }
        pin(vertex, "the job's is " + std::to_string(common));
    }
    std::erase_if(movable.vertices, is_pinned);
    if (movable.vertices.empty())
        return Error{ErrorCode::kFailedPrecondition,
                     "every vertex of the job is pinned, so nothing can follow the stream"};
    return movable;
}

void Follower::pin(const Vertex& vertex, const std::string& reason) {
    if (pinned_.insert(vertex.id).second)
        tell("'" + vertex.name + "' keeps its own parallelism " + std::to_string(vertex.upper) + ": " + reason);
}

// Flink gathers metrics only after a question, so the follower asks all the time.
Result<void> Follower::measure(Time now, const Job& job, const Job& movable) {
    if (options_.ignore_backlog || (load_ && !wish_ && now - load_->measured_at < kMeasureEvery)) return ok();
    Load load = load_.value_or(Load{now, now});
    load.measured_at = now;
    MR_TRY(load.backlog, flink_.backlog_bytes(options_.job, job.vertices));
    if (!load.sample || now - load.sampled_at >= kSampleEvery) {
        load.rises = load.sample && load.backlog > load.sample ? std::min(load.rises + 1, kRisesMin) : 0;
        load.sample = load.backlog;
        load.sampled_at = now;
    }
    load.need = 1;
    load.saturated = false;
    for (const Vertex& vertex : movable.vertices) {
        MR_TRY(const std::optional<Busy> busy, flink_.busy_subtasks(options_.job, vertex));
        if (!busy) load.need.reset();
        if (!busy || !load.need) continue;
        load.need = std::max(*load.need, std::min(vertex.most, subtasks_for(*busy, vertex.running)));
        // More than the upper bound helps only if the job has the slots for that bound.
        load.saturated |= busy->total >= kBusySaturated * vertex.upper && vertex.upper < vertex.most;
    }
    load_ = load;
    return ok();
}

int Follower::target_for(const Job& movable, std::size_t segments, std::string& facts) const {
    const auto tasks = static_cast<int>((segments - 1) / static_cast<std::size_t>(options_.segments_per_task) + 1);
    const bool falls_behind = load_ && load_->rises >= kRisesMin;
    int target = tasks;
    std::string cause;
    const auto change_to = [&](int value, const char* why) {
        if (std::exchange(target, value) != value) cause = why;
    };
    if (load_ && load_->need) {
        // A job that replays history is busy too, so only a growing backlog makes it grow.
        const int need =
            falls_behind && load_->saturated ? *load_->need : std::min(*load_->need, highest(movable, &Vertex::upper));
        change_to(std::max(target, need), "the job's busy time");
    }
    change_to(std::max(target, options_.least), "--min");
    change_to(std::min(target, options_.most), "--max");
    change_to(std::min(target, highest(movable, &Vertex::most)), "the job's maximum parallelism");
    facts = counted(segments, "segment") + (cause.empty() ? "" : " (" + cause + " applies)");
    return target;
}

Result<void> Follower::rescale(Time now, const Job& job, std::size_t segments) {
    MR_TRY(const Job movable, unpinned(job));
    MR_TRY_VOID(measure(now, job, movable));
    std::string facts;
    const int target = target_for(movable, segments, facts);
    const bool up =
        std::ranges::any_of(movable.vertices, [&](const Vertex& one) { return bound(one, target) > one.upper; });
    const bool down =
        std::ranges::any_of(movable.vertices, [&](const Vertex& one) { return bound(one, target) < one.upper; });
    if (!up && !down) {
        wish_.reset();
        if (highest(movable, &Vertex::lower) > target) facts += " (Flink's lower bound applies)";
        return explain_rest(now, movable, facts);
    }
    if (!wish_ || wish_->up != up) wish_ = Wish{target, up, now, now};
    if (std::exchange(wish_->target, target) != target) wish_->stable_since = now;

    std::vector<Vertex> wanted = job.vertices;
    std::vector<std::string> names;
    int from = 0;
    int to = 0;
    for (Vertex& vertex : wanted) {
        // Only a step down has checked the backlog, so a step up shrinks no vertex.
        const int upper = up ? std::max(vertex.upper, bound(vertex, target)) : bound(vertex, target);
        if (pinned_.contains(vertex.id) || upper == vertex.upper) continue;
        from = std::max(from, std::exchange(vertex.upper, upper));
        to = std::max(to, upper);
        names.push_back("'" + vertex.name + "'");
    }
    const std::string change =
        std::string{up ? "up" : "down"} + " from " + std::to_string(from) + " to " + std::to_string(to);
    const std::chrono::seconds wait{up ? options_.up_after_seconds : options_.down_after_seconds};
    if (now - wish_->stable_since < wait && now - wish_->since < kWaitsMax * wait) {
        tell(facts + ": will scale " + change + " if that lasts " + std::to_string(wait.count()) + " s");
        return ok();
    }
    if (const std::string reason = up ? "" : reason_to_stay(); !reason.empty()) {
        tell(facts + ": not scaling " + change + " while " + reason);
        return ok();
    }
    if (!options_.dry_run) {
        MR_TRY_VOID(flink_.set_bounds(options_.job, wanted));
        wish_.reset();
        load_.reset();
        short_since_.reset();
    }
    tell(facts + (options_.dry_run ? ": would scale " : ": scaling ") + change + ": " + join(names, ", "));
    return ok();
}

std::string Follower::reason_to_stay() const {
    if (!load_) return "";
    if (!load_->backlog) return "no source of the job reports pendingBytes; --ignore-backlog skips this check";
    if (*load_->backlog > static_cast<std::uint64_t>(options_.backlog_mib) << 20)
        return "the job's backlog exceeds " + std::to_string(options_.backlog_mib) + " MiB";
    if (load_->rises >= kRisesMin) return "the job's backlog grows";
    return load_->need ? "" : "Flink reports no busy time for the job";
}

Result<void> Follower::explain_rest(Time now, const Job& job, const std::string& facts) {
    const int running = highest(job, &Vertex::running);
    const int upper = highest(job, &Vertex::upper);
    const std::string runs = facts + ": the job runs with parallelism " + std::to_string(running);
    if (running >= upper) short_since_.reset();
    if (running == upper) {
        // The backlog of a healthy job is small, and rises by chance.
        const bool falls_behind =
            load_ && load_->rises >= kRisesMin &&
            (load_->saturated || load_->backlog > static_cast<std::uint64_t>(options_.backlog_mib) << 20);
        tell(runs + (falls_behind ? ", and its backlog grows; look for a limit, a hot key or a pinned vertex" : ""));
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
