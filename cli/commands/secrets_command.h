// SPDX-License-Identifier: Apache-2.0
//
// millrace secrets: makes the secrets of servers, and certificates for machines and users.
#pragma once

#include "cli/command.h"

namespace millrace::cli {

void add_secrets_commands(CLI::App& root, CommandLine& line);

}  // namespace millrace::cli
