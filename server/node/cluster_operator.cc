// SPDX-License-Identifier: Apache-2.0
#include "server/node/cluster_operator.h"

#include <optional>
#include <utility>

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

Task<Result<Status>> ClusterOperator::wait_until(Condition condition, Deadline deadline) {
    for (;;) {
        Result<Status> status = co_await ask(cluster::kStatusMethod, "");
        if (!status && status.error().is(ErrorCode::kUnsupported)) co_return status;
        const Obstacles obstacles = status ? condition(*status) : Obstacles{status.error().detail()};
        if (obstacles.empty()) co_return status;
        std::string reasons;
        for (const std::string& one : obstacles) reasons += (reasons.empty() ? "" : "; ") + one;
        if (deadline.passed(clock_)) co_return Error{ErrorCode::kTimedOut, "the time is up: " + reasons};
        if (std::exchange(reported_reasons_, reasons) != reasons) waiting_(reasons);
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

}  // namespace millrace::server
