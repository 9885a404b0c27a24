// SPDX-License-Identifier: Apache-2.0
//
// millrace backup, and what `millrace restore` shares with it.
#pragma once

#include <string>

#include "cli/command.h"
#include "server/recovery/backup_manifest.h"

namespace millrace::cli {

void add_backup_command(CLI::App& root, CommandLine& line);

void add_backups_argument(CLI::App& command, std::string& place);
// Refuses a place below `outer`, also through links, because whoever removes `outer` would lose both.
Result<void> check_outside(const std::string& place, const std::string& outer);
// Prints a line to stderr every few seconds.
recovery::CopyProgress progress_printer(Runtime runtime, const CommandLine& line);
// `state` completes the sentence "backup 3 ...".
void print_backup(const CommandLine& line, const recovery::Manifest& backup, const std::string& state);
Task<Result<void>> print_backups(Runtime runtime, const CommandLine& line, std::string place);

}  // namespace millrace::cli
