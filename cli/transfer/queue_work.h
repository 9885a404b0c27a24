// SPDX-License-Identifier: Apache-2.0
//
// Runs a program for each record of a share group (docs/use/queues.md).
#pragma once

#include <chrono>
#include <optional>
#include <string>

#include "cli/command.h"

namespace millrace::cli {

struct WorkOptions {
    GroupName group;
    std::string path{};  // of line.program
    std::size_t parallel = 1;
    std::optional<std::chrono::nanoseconds> until_idle{};
};

// Returns the exit code, after a stop signal or an error that will not pass.
int work_on_queue(const CommandLine& line, Queue& queue, const WorkOptions& options);

}  // namespace millrace::cli
