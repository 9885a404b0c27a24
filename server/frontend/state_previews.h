// SPDX-License-Identifier: Apache-2.0
//
// The changes of a group that concern its workers' states, for the command line and the REST routes. Like those of
// previews.h, each function serves both the preview and the change. Thread rule: the client's executor.
#pragma once

#include "millrace/reader_group.h"
#include "server/frontend/review.h"

namespace millrace::server {

// Checks, describes and binds what a reset to `next` does to the workers. Call it after review_reset(). `states` is
// "keep", "clear" or empty, and `stays` means that `next` has the present positions. Returns the argument for
// reset_workers(), or nothing if reset() will do.
Task<Result<std::optional<WorkerReset>>> review_states(Review& review, GroupName group, GroupDescription now,
                                                       GroupConfig next, std::string states, bool stays);

// Returns whether the key had a state. `subject` names the key for a person.
Task<Result<bool>> erase_state(Review& review, GroupName group, std::string key, std::string subject);

}  // namespace millrace::server
