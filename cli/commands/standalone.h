// SPDX-License-Identifier: Apache-2.0
//
// Runs a server without a cluster, for the commands that offer one.
#pragma once

#include "cli/command.h"
#include "server/settings/server_settings.h"

namespace millrace::cli {

// `millrace segmentstore --standalone`. Returns the exit code.
int run_standalone_store(const CommandLine& line, const server::ServerSettings& settings);

}  // namespace millrace::cli
