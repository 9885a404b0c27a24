// SPDX-License-Identifier: Apache-2.0
//
// Loads a client command's settings together with the user's profile (docs/use/cli.md, "Log in").
#pragma once

#include "cli/command.h"

namespace millrace::cli {

// Fills line.client. The profile's credentials apply only to the profile's own user and controller.
Result<void> load_client_settings(CommandLine& line);

}  // namespace millrace::cli
