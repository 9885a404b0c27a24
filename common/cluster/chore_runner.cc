// SPDX-License-Identifier: Apache-2.0
#include "common/cluster/chore_runner.h"

#include <utility>

namespace millrace::cluster {

void ChoreRunner::skip(const ByChore<std::uint64_t>& requests) {
    requests_ = requests;
    for (const Chore chore : kChores) reports_[chore] = {.request = requests[chore]};
}

void ChoreRunner::follow(const ByChore<std::uint64_t>& requests) {
    for (const Chore chore : kChores) {
        if (requests[chore] <= requests_[chore]) continue;
        requests_[chore] = requests[chore];
        if (reports_[chore].state == ChoreReport::State::kRunning) continue;
        reports_[chore] = {requests[chore], ChoreReport::State::kRunning};
        gate_.spawn(runtime_.executor, [this, chore] { return run(chore); });
    }
}

Task<void> ChoreRunner::run(Chore chore) {
    ChoreStep step;
    std::uint64_t request = 0;
    while (!gate_.closed()) {
        if (std::exchange(request, requests_[chore]) != requests_[chore]) step = begin_(chore);
        ChoreReport report{request, ChoreReport::State::kRunning};
        const bool done = co_await step(report);
        if (done && request == requests_[chore]) {
            report.state = ChoreReport::State::kDone;
            reports_[chore] = std::move(report);
            co_return;
        }
        report.containers.clear();
        reports_[chore] = std::move(report);
        if (!gate_.closed()) co_await closing_.wait_until(runtime_.clock, runtime_.clock.now() + kPoll);
    }
}

Task<void> ChoreRunner::close() {
    gate_.shut();
    closing_.notify_all();
    co_await gate_.close();
}

}  // namespace millrace::cluster
