// SPDX-License-Identifier: Apache-2.0
//
// Commands that work on ZooKeeper and long-term storage directly, without a running node.
#pragma once

#include "cli/command.h"

namespace millrace::cli {

// millrace cluster import|save-metadata
void add_import_commands(CLI::App& cluster, CommandLine& line);
// millrace admin recover
void add_recover_command(CLI::App& admin, CommandLine& line);
void add_restore_command(CLI::App& root, CommandLine& line);

}  // namespace millrace::cli
