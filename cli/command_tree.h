// SPDX-License-Identifier: Apache-2.0
//
// Inspects the command tree, for shell completion, the reference page, and tests that cover every command.
#pragma once

#include <functional>
#include <string>
#include <vector>

namespace CLI {
class App;
class Option;
}  // namespace CLI

namespace millrace::cli {

// The names of the direct subcommands, in order.
std::vector<std::string> command_names(const CLI::App& app);
// "--output", "--help"
std::vector<std::string> option_names(const CLI::App& app);
// Calls `each` with every command and the words that invoke it. The root comes first, with no words, and a group such
// as "stream" comes before its subcommands.
void for_each_command(const CLI::App& root,
                      const std::function<void(const std::vector<std::string>& words, const CLI::App& command)>& each);
bool is_group(const CLI::App& command);

// Options that begin with "--", in the order in which help shows them.
std::vector<const CLI::Option*> flags_of(const CLI::App& command);
// Positional arguments, such as SCOPE/STREAM and FILE.
std::vector<const CLI::Option*> positionals_of(const CLI::App& command);
bool takes_value(const CLI::Option& option);
// The value's placeholder without its bounds: "N", "FILE", "table|json".
std::string type_of(const CLI::Option& option);
// The alternatives of a type such as "table|json"; empty for other types.
std::vector<std::string> choices_of(const CLI::Option& option);
// Whether the option's value is a file or directory name.
bool is_path(const CLI::Option& option);

}  // namespace millrace::cli
