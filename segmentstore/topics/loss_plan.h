// SPDX-License-Identifier: Apache-2.0
//
// Turns the damaged extents of a container into ranges that readers can skip, and stores them once an operator has
// accepted them (docs/internals/decisions/damage.md). Thread rule: the container's executor.
#pragma once

#include <string>
#include <vector>

#include "segmentstore/container/container.h"

namespace millrace::topics {

struct LossPlan {
    std::vector<container::Loss> losses;  // in the order in which they must commit
    std::vector<std::string> lines;       // name them for the operator
    std::vector<std::string> refusals;    // name the damage that needs another remedy
};

// Plans for the result of the last Scrubber::examine(). Try again after an error.
Task<Result<LossPlan>> plan_losses(container::Container& container);
// Completes when the losses have committed. Errors: kUnavailable (the log is full, or the container has stopped).
Task<Result<void>> accept_losses(container::Container& container, LossPlan plan);

}  // namespace millrace::topics
