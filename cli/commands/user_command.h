// SPDX-License-Identifier: Apache-2.0
//
// millrace user: shows and changes users, at a server or in its users file.
#pragma once

#include "cli/command.h"

namespace millrace::cli {

void add_user_commands(CLI::App& root, CommandLine& line);
// Adds `import` and `resume` to the command `user`.
void add_stored_user_commands(CLI::App& parent, CommandLine& line);

}  // namespace millrace::cli
