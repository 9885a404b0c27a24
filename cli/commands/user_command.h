// SPDX-License-Identifier: Apache-2.0
//
// millrace user: edits the server's users file.
#pragma once

#include "cli/command.h"

namespace millrace::cli {

void add_user_commands(CLI::App& root, CommandLine& line);

}  // namespace millrace::cli
