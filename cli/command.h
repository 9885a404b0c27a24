// SPDX-License-Identifier: Apache-2.0
//
// Shared code of all commands: client options, output and exit codes.
// Exit codes: 0 done, 1 refused or failed, 2 wrong usage; a server also has 74.
// An error is one sentence on stderr that names the cause.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "cli/client_settings.h"
#include "common/base/result.h"
#include "common/model/key_range.h"
#include "common/model/segment_name.h"
#include "millrace/client.h"

#include <nlohmann/json_fwd.hpp>

namespace CLI {
class App;
class Option;
}  // namespace CLI

namespace millrace::cli {

inline constexpr int kDone = 0;
inline constexpr int kFailed = 1;
inline constexpr int kUsage = 2;
// A disk that acknowledgements depend on failed: restart the process (EX_IOERR of sysexits.h).
inline constexpr int kDiskFailed = 74;

// The parsed command line. Parsing only chooses an action. run() calls it afterwards, so nothing happens until the
// whole line is validated.
struct CommandLine {
    std::string command;  // "stream create", for messages
    std::function<int()> action;

    // The names and values of this command's settings that were given as flags.
    std::vector<std::pair<std::string, std::string>> flags;
    ClientSettings client;
    // The settings to load before the action. A server substitutes its own; null means that the command needs none.
    config::SettingsSet* settings = &client;
    bool settings_may_be_missing = false;  // tolerate missing required settings
    std::string settings_hint;             // a line that follows an error in the settings

    bool json() const { return client.output->word == "json"; }
};

// Adds all commands, and the help text and options of `root` itself.
void add_commands(CLI::App& root, CommandLine& line);
// Each adds its commands to `root`; `line` outlives the parse and the action.
void add_standalone_command(CLI::App& root, CommandLine& line);
void add_node_commands(CLI::App& root, CommandLine& line);
void add_cluster_commands(CLI::App& root, CommandLine& line);
void add_settings_command(CLI::App& root, CommandLine& line);
void add_metrics_command(CLI::App& root, CommandLine& line);
void add_wire_check_command(CLI::App& root, CommandLine& line);
void add_scope_commands(CLI::App& root, CommandLine& line);
void add_stream_commands(CLI::App& root, CommandLine& line);
void add_stream_epochs_command(CLI::App& stream, CommandLine& line);
void add_stream_heatmap_command(CLI::App& stream, CommandLine& line);
void add_group_commands(CLI::App& root, CommandLine& line);
void add_table_commands(CLI::App& root, CommandLine& line);
void add_write_command(CLI::App& root, CommandLine& line);
void add_transaction_commands(CLI::App& root, CommandLine& line);
void add_read_command(CLI::App& root, CommandLine& line);
void add_admin_commands(CLI::App& root, CommandLine& line);
void add_bench_commands(CLI::App& root, CommandLine& line);
void add_completion_command(CLI::App& root, CommandLine& line);
void add_version_command(CLI::App& root, CommandLine& line);
void add_bench_write_command(CLI::App& bench, CommandLine& line);
void add_bench_latency_command(CLI::App& bench, CommandLine& line);
void add_bench_read_command(CLI::App& bench, CommandLine& line);
void add_bench_limits_command(CLI::App& bench, CommandLine& line);
void add_bench_null_server_command(CLI::App& bench, CommandLine& line);

// --controller, --output, --timeout and --config, which all client commands have.
void add_client_options(CLI::App& command, CommandLine& line);
void add_output_option(CLI::App& command, CommandLine& line);
// Unlike add_option(), keeps an empty value, so that a script's unset variable is an error instead of a missing option.
CLI::Option* add_text_option(CLI::App& command, const char* name, std::optional<std::string>& value, const char* about);
// --retry-timeout, for commands that stay connected.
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
// Parses a stream's name, connects, and calls `act` with a manager. Most stream commands use this.
template <class Act>
int with_stream(const CommandLine& line, const std::string& text, Act act) {
    const auto name = StreamName::parse(text);
    if (!name) return fail_usage(line, name.error());
    auto client = connect(line);
    if (!client) return fail_usage(line, client.error());
    return act(*name, (*client)->streams());
}

// Prints the text and a newline to stdout. On failure, reports to stderr and returns false.
bool print_line(const CommandLine& line, std::string_view text);
// Prints a confirmation for people. Returns kDone even if stdout was closed from the start, because nobody reads it.
int report_done(const CommandLine& line, std::string_view text);
// Returns valid UTF-8 even if a string in `json`, such as a file name, is invalid.
std::string json_text(const nlohmann::ordered_json& json, int indent = -1);
// Pads the columns to equal width and separates them with two spaces. The first row is the header.
std::string format_table(const std::vector<std::vector<std::string>>& rows);
// 1234567 -> "1,234,567"
std::string with_commas(std::uint64_t number);

// "4294967297" or "1.1" (epoch.number).
Result<SegmentId> parse_segment_id(std::string_view text);
Result<std::vector<SegmentId>> parse_segment_ids(std::string_view text);
// "0-0.25,0.25-0.5". Bounds in [0, 1], each range not empty.
Result<std::vector<KeyRange>> parse_key_ranges(std::string_view text);
// Parses a literal position, or the first line of a file given as "@FILE". With `stream`, the position must belong to
// it.
Result<Position> parse_position(const std::string& text, const std::optional<StreamName>& stream);

}  // namespace millrace::cli
