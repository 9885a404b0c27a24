// SPDX-License-Identifier: Apache-2.0
//
// The options with which a client command logs in, and their way into the client library. Main thread.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "cli/command.h"

namespace millrace::cli {

// The heading of these options in help.
inline constexpr const char* kLoginGroup = "Security";

void add_login_options(CLI::App& command, CommandLine& line);
bool is_login_setting(std::string_view name);
bool takes_profile(const CLI::App& command);

// Returns a refusal if the arguments try to give a password or a token directly.
std::optional<std::string> secret_among(const std::vector<std::string>& arguments);

// Reads the secrets that the loaded settings name, asks for a missing password, and fills client.options.
Result<void> prepare_connection(ClientSettings& client);

// A line that says what to do about a refusal; empty for other errors.
std::string login_advice(const CommandLine& line, const Error& error);

}  // namespace millrace::cli
