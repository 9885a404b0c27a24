// SPDX-License-Identifier: Apache-2.0
//
// Limits the memory and the work of replaying groups' logs. Tenants write these logs, and a few bytes in one can ask
// for a copy of much of the state, so a server must not replay them without a limit. Thread rule: executor-confined.
#pragma once

#include <cstdint>
#include <vector>

#include "client/group/state.h"
#include "client/state/state_log.h"

namespace millrace::client::group {

// Serves all groups of one request. Errors: kInvalidArgument for a group beyond a limit, and kCorrupt.
class ReplayLimits {
public:
    // Call this before reading a log. Small logs always pass, so large ones cannot crowd them out.
    Result<void> admit(std::int64_t log_bytes);
    // The state keeps which checkpoints are pending, but neither their offsets nor the readers that they wait for.
    static Result<void> replay(State& state, const std::vector<StateRecord>& records);

private:
    std::int64_t large_bytes_ = 0;
};

}  // namespace millrace::client::group
