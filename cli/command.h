// SPDX-License-Identifier: Apache-2.0
//
// Shared code of all commands: client options, output and errors.
// An error is one sentence on stderr that names the cause.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

#include "cli/client_settings.h"
#include "client/control/change_mode.h"
#include "common/base/result.h"
#include "common/model/segment_name.h"
#include "millrace/client.h"
#include "server/os/exit_codes.h"

namespace CLI {
class App;
class Option;
}  // namespace CLI

namespace millrace::cli {

// The parsed command line. Parsing only chooses an action. run() calls it afterwards, so nothing happens until the
// whole line is validated.
struct CommandLine {
    std::string command;  // "stream create", for messages
    std::function<int()> action;
    std::vector<std::string> program;  // the words after "--", for the command that runs them

    // The names and values of this command's settings that were given as flags.
    std::vector<std::pair<std::string, std::string>> flags;
    ClientSettings client;
    // The settings to load before the action. A server substitutes its own; null means that the command needs none.
    config::SettingsSet* settings = &client;
    bool settings_may_be_missing = false;  // tolerate missing required settings
    std::string settings_hint;             // a line that follows an error in the settings
    // All clients of the command share it, so that a dry run covers them all.
    std::shared_ptr<client::ChangeMode> change_mode = std::make_shared<client::ChangeMode>();

    bool json() const { return client.output->word == "json"; }
};

// --controller, --output, --timeout and --config, which all client commands have.
void add_client_options(CLI::App& command, CommandLine& line);
void add_output_option(CLI::App& command, CommandLine& line);
// Unlike add_option(), keeps an empty value, so that a script's unset variable is an error instead of a missing option.
CLI::Option* add_text_option(CLI::App& command, const char* name, std::optional<std::string>& value, const char* about);
// A flag without a value, which sets the setting to true.
void add_setting_switch(CLI::App& command, CommandLine& line, const config::SettingBase& setting);
// --retry-timeout and --compress, for commands that stay connected.
void add_retry_option(CLI::App& command, CommandLine& line);

// Runs the whole program. `arguments` excludes the program's name.
int run(const std::vector<std::string>& arguments);

// Prints "millrace <command>: <sentence>" to stderr and returns the exit code. A kInvalidArgument found before any
// request to a server is a usage error.
int fail(const CommandLine& line, const Error& error);
int fail_usage(const CommandLine& line, const Error& error);
// Prints a notice in the same format.
void remark(const CommandLine& line, const std::string& sentence);

Result<std::unique_ptr<Client>> connect(const CommandLine& line);
// Parses SCOPE/STREAM. Also accepts the exact name of a topic, and asks the server if that has a '_'.
Result<StreamName> parse_stream_name(const CommandLine& line, const std::string& text);
// Parses a stream's name, connects, and calls `act` with the client or its manager. Most stream commands use this.
template <class Act>
int with_stream(const CommandLine& line, const std::string& text, Act act) {
    const auto name = parse_stream_name(line, text);
    if (!name) return fail_usage(line, name.error());
    auto client = connect(line);
    if (!client) return fail_usage(line, client.error());
    if constexpr (std::is_invocable_v<Act, const StreamName&, Client&>)
        return act(*name, **client);
    else
        return act(*name, (*client)->streams());
}

// Prints the text and a newline to stdout. On failure, reports to stderr and returns false.
bool print_line(const CommandLine& line, std::string_view text);
// Prints a confirmation for people. Returns kDone even if stdout was closed from the start, because nobody reads it.
int report_done(const CommandLine& line, std::string_view text);
}  // namespace millrace::cli
