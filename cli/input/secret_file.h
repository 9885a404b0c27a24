// SPDX-License-Identifier: Apache-2.0
//
// Reads a client's secrets from files, pipes and the terminal, and checks who else can reach the files. No error quotes
// a secret. Main thread.
#pragma once

#include <optional>
#include <string>

#include "common/base/result.h"

namespace millrace::cli {

// Refuses a file that others can change, or read if it `is_secret`; the error has the chmod command. Accepts pipes, and
// files on read-only mounts, where Docker and Kubernetes put secrets with modes that the user cannot change.
Result<void> check_private(const std::string& path, bool is_secret);

// Whether the path is a regular file, which can be read more than once.
bool can_read_again(const std::string& path);

// Checks the file, and returns its first line without a byte-order mark and the line's end. Reads nothing beyond that
// line, so the rest of /dev/stdin is left to the command.
Result<std::string> read_secret_line(const std::string& path);

// Asks without echo. Returns nothing if there is no terminal, or if the user gives up.
std::optional<std::string> ask_for_secret(const std::string& prompt);

}  // namespace millrace::cli
