// SPDX-License-Identifier: Apache-2.0
//
// What `millrace write` does once its options are parsed.
#pragma once

#include "cli/command.h"
#include "cli/transfer/write_run.h"

namespace millrace::cli {

// Returns the exit code.
int write_command(const CommandLine& line, const WriteArguments& arguments);

}  // namespace millrace::cli
