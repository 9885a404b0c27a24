// SPDX-License-Identifier: Apache-2.0
//
// The question before a command deletes data or skips a backlog, with --yes and --dry-run.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "cli/command.h"
#include "server/frontend/review.h"

namespace millrace::cli {

struct Confirmation {
    bool is_given = false;
    bool is_dry_run = false;
    bool is_required = false;  // a script needs --yes too
    const char* question = "Continue?";

    // Only a person at a terminal gets the question. A script that captures stderr would hide it, and hang.
    bool asks() const;
};

using server::Preview;
using server::Review;
// Makes the change, and blocks. It runs once in each step of a review.
using Change = std::function<Result<void>(Review&)>;

// Runs a function of server/frontend/previews.h.
template <class T>
Result<T> await(Review& review, Task<Result<T>> task) {
    return client::block_on<T>(review.client.home, [&task] { return std::move(task); });
}

// Lets the server try the change. With `token`, it also returns what binds make_change() to this preview.
Result<Preview> preview_change(Client& client, const Change& change, std::string* token = nullptr);
Result<void> make_change(Client& client, const Change& change, std::string token = "");

// `confirmation` outlives the parse. Returns --dry-run.
CLI::Option* add_confirmation_options(CLI::App& command, Confirmation& confirmation);

// Asks on the terminal. kFailedPrecondition: the user declines, or there is no terminal.
Result<void> ask_to_confirm(const std::string& question);

// Returns an exit code if the command must stop here, and nothing once the change is made. Only a question or --dry-run
// leads to a preview, so a script needs no further calls or permissions.
std::optional<int> confirm_change(const CommandLine& line, Client& client, const Confirmation& confirmation,
                                  const Change& change);
// The same, but it leaves a failure to the caller.
Result<std::optional<int>> try_change(const CommandLine& line, Client& client, const Confirmation& confirmation,
                                      const Change& change);

}  // namespace millrace::cli
