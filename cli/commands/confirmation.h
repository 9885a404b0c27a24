// SPDX-License-Identifier: Apache-2.0
//
// The question before a command deletes data or skips a backlog, with --yes and --dry-run.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "cli/command.h"

namespace millrace::cli {

struct Confirmation {
    bool is_given = false;
    bool is_dry_run = false;

    // Only a person at a terminal gets the question. A script that captures stderr would hide it, and hang.
    bool asks() const;
};

// What a command is about to do.
struct Preview {
    std::vector<std::string> lines{};
    bool has_loss = true;  // otherwise only a dry run shows the lines
};

// `confirmation` outlives the parse. Returns --dry-run.
CLI::Option* add_confirmation_options(CLI::App& command, Confirmation& confirmation);

// Asks on the terminal. kFailedPrecondition: the user declines, or there is no terminal.
Result<void> ask_to_confirm(const std::string& question);

// Returns an exit code if the command must stop here. It calls `preview` only for a question or a dry run, so a script
// needs no further calls or permissions.
std::optional<int> confirm_loss(const CommandLine& line, const Confirmation& confirmation,
                                const std::function<Result<Preview>(Client&)>& preview);

}  // namespace millrace::cli
