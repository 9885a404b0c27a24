// SPDX-License-Identifier: Apache-2.0
//
// `millrace __complete WORD...`, which the completion scripts run for the names that only the server knows.
#pragma once

#include "cli/command.h"

namespace millrace::cli {

// Prints the names that can replace the last of `words`, which follow "millrace" on the user's line. It ends the
// process if the server has not answered within two seconds, because the user's shell waits.
int complete_names(CLI::App& root, CommandLine& line, std::vector<std::string> words);

}  // namespace millrace::cli
