// SPDX-License-Identifier: Apache-2.0
//
// Reads the capture that `millrace wire-check` names, and prints its frames.
#pragma once

#include <string>

#include "cli/command.h"

namespace millrace::cli {

struct WireCheckArguments {
    std::string file;
    std::string direction;
    bool from_hex = false;
};

// Returns the exit code.
int wire_check(const CommandLine& line, const WireCheckArguments& arguments);

}  // namespace millrace::cli
