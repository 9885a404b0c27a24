// SPDX-License-Identifier: Apache-2.0
#include "server/node/cluster_operator.h"

#include <optional>
#include <utility>

#include "common/base/text.h"
#include "common/base/transient.h"

namespace millrace::server {

using cluster::Obstacles;
using cluster::Status;

Task<Result<Status>> ClusterOperator::ask(std::string_view method, std::string request) {
    MR_CO_TRY(const std::string reply, co_await call_(std::string{method}, std::move(request)));
    co_return cluster::decode_status(reply);
}

Task<Result<Status>> ClusterOperator::change(cluster::Change change) {
    Result<Status> status = co_await ask(cluster::kChangeMethod, encode(change));
    if (status || !status.error().is(ErrorCode::kUnsupported)) co_return status;
    co_return Error{ErrorCode::kUnsupported,
                    "the controller does not know this command: it is an older Millrace, or another program. Name an "
                    "upgraded node in --controller"};
}

Result<void> ClusterOperator::note_wait(const Obstacles& obstacles, Deadline deadline) {
    const std::string reasons = join(obstacles, "; ");
    if (deadline.passed(clock_)) return Error{ErrorCode::kTimedOut, "the time is up: " + reasons};
    if (std::exchange(reported_reasons_, reasons) != reasons) waiting_(reasons);
    return ok();
}

Task<Result<Status>> ClusterOperator::wait_until(Condition condition, Deadline deadline) {
    for (;;) {
        Result<Status> status = co_await ask(cluster::kStatusMethod, "");
        if (!status && status.error().is(ErrorCode::kUnsupported)) co_return status;
        const Obstacles obstacles = status ? condition(*status) : Obstacles{status.error().detail()};
        if (obstacles.empty()) co_return status;
        MR_CO_TRY_VOID(note_wait(obstacles, deadline));
        co_await sleep_for(clock_, kPoll);
    }
}

Task<Result<Status>> ClusterOperator::wait_healthy(Deadline deadline) {
    const auto has_trouble = [](const Status& status) { return !cluster::health_obstacles(status).empty(); };
    for (;;) {
        MR_CO_TRY_VOID(co_await wait_until(cluster::health_obstacles, deadline));
        co_await sleep_for(clock_, kSteady);
        MR_CO_TRY(const Status steady, co_await wait_until([](const Status&) { return Obstacles{}; }, deadline));
        if (has_trouble(steady)) continue;
        // A standalone server and a controller of level 1 make no roll calls.
        if (steady.places.empty()) co_return steady;
        const Result<Status> called = co_await change({.kind = cluster::Change::Kind::kRollCall});
        if (!called && deadline.passed(clock_)) co_return called;
        if (!called) continue;
        co_await sleep_for(clock_, kPoll);
        const Condition answered = [&](const Status& status) {
            return has_trouble(status) ? Obstacles{} : cluster::roll_call_obstacles(status, called->roll_call);
        };
        MR_CO_TRY(const Status fresh, co_await wait_until(answered, deadline));
        if (!has_trouble(fresh)) co_return fresh;
    }
}

Task<Result<Status>> ClusterOperator::run_chore(cluster::ChoreTally& tally, Deadline deadline) {
    constexpr std::chrono::seconds kRequestEvery{1};
    const cluster::Chore chore = tally.chore();
    // A wrong address should fail at once, but a controller that has answered may be restarting.
    for (bool has_answered = chore == cluster::Chore::kSweep;; has_answered = true) {
        const Result<Status> asked = co_await change(request_for(chore));
        if (!asked && !(has_answered && is_transient(asked.error()))) co_return asked;
        if (asked) {
            const std::uint64_t request = asked->chores[chore];
            const Condition ended = [=](const Status& status) { return chore_obstacles(status, chore, request); };
            MR_CO_TRY(const Status status, co_await wait_until(ended, deadline));
            const Obstacles missing = tally.add(status, request);
            if (missing.empty()) co_return status;
            MR_CO_TRY_VOID(note_wait(missing, deadline));
        } else {
            MR_CO_TRY_VOID(note_wait({asked.error().detail()}, deadline));
        }
        co_await sleep_for(clock_, kRequestEvery);
    }
}

Task<Result<Status>> ClusterOperator::flush(Deadline deadline) {
    cluster::ChoreTally flushed{cluster::Chore::kFlush};
    co_return co_await run_chore(flushed, deadline);
}

Task<Result<Status>> ClusterOperator::erase(Deadline deadline) {
    cluster::ChoreTally erased{cluster::Chore::kErase};
    MR_CO_TRY(const Status before, co_await run_chore(erased, deadline));
    cluster::ChoreTally swept{cluster::Chore::kSweep};
    MR_CO_TRY(const Status after, co_await run_chore(swept, deadline));
    Obstacles left = erased.left_behind(before);
    for (std::string& one : swept.left_behind(after)) left.push_back(std::move(one));
    if (left.empty()) co_return after;
    co_return Error{ErrorCode::kFailedPrecondition, "the erasure is incomplete: " + join(left, "; ")};
}

}  // namespace millrace::server
