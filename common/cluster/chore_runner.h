// SPDX-License-Identifier: Apache-2.0
//
// Runs the chores of one server, and keeps its reports on them.
// Thread rule: one executor. Lifetime: close() must have completed before destruction.
#pragma once

#include <chrono>
#include <functional>

#include "common/cluster/chore.h"
#include "common/runtime/gate.h"
#include "common/runtime/runtime.h"
#include "common/runtime/signal.h"

namespace millrace::cluster {

// Looks at a chore that has begun, and fills in the report's containers and obstacle. Returns true once it is done.
using ChoreStep = std::function<Task<bool>(ChoreReport&)>;

class ChoreRunner {
public:
    static constexpr std::chrono::milliseconds kPoll{100};

    // `begin` starts a chore. The runner calls its step until that returns true, or a newer request replaces it.
    ChoreRunner(Runtime runtime, std::function<ChoreStep(Chore)> begin) : runtime_{runtime}, begin_{std::move(begin)} {}

    // Skips the chores that were requested before the server started.
    void skip(const ByChore<std::uint64_t>& requests);
    // Starts each chore whose request is new.
    void follow(const ByChore<std::uint64_t>& requests);
    const ByChore<std::uint64_t>& requests() const { return requests_; }
    const ByChore<ChoreReport>& reports() const { return reports_; }

    Task<void> close();

private:
    Task<void> run(Chore chore);

    const Runtime runtime_;
    const std::function<ChoreStep(Chore)> begin_;
    ByChore<std::uint64_t> requests_;
    ByChore<ChoreReport> reports_;
    Signal closing_;
    Gate gate_;
};

}  // namespace millrace::cluster
