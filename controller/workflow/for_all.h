// SPDX-License-Identifier: Apache-2.0
//
// Runs one call for each of many segments, with bounded concurrency.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "common/base/result.h"
#include "common/runtime/task.h"

namespace millrace::controller::workflow {

inline constexpr std::size_t kSegmentsAtOnce = 64;

// Waits for all calls that it started, and returns the first error. Starts no new call after a failure.
Task<Result<void>> for_all(std::vector<std::string> items, std::function<Task<Result<void>>(std::string)> act);

}  // namespace millrace::controller::workflow
