// SPDX-License-Identifier: Apache-2.0
//
// millrace top: the nodes, the busiest streams and the lag of reader groups, refreshed each second.
#pragma once

#include "cli/command.h"

namespace millrace::cli {

void add_top_command(CLI::App& root, CommandLine& line);

}  // namespace millrace::cli
