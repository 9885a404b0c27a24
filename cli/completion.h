// SPDX-License-Identifier: Apache-2.0
//
// Generates shell completion scripts from the command tree. They complete commands, options, option values and file
// names, and run complete_names() for the server's. Pure.
#pragma once

#include <string>

namespace CLI {
class App;
}

namespace millrace::cli {

std::string bash_completion(const CLI::App& root);
std::string zsh_completion(const CLI::App& root);
std::string fish_completion(const CLI::App& root);

}  // namespace millrace::cli
