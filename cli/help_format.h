// SPDX-License-Identifier: Apache-2.0
//
// Lays out --help: the commands under headings, and a command's own options and examples before the shared options.
#pragma once

namespace CLI {
class App;
}

namespace millrace::cli {

// The heading of the options that all client commands have.
inline constexpr const char* kCommonGroup = "Common options";

// Call it before adding commands, which inherit the layout.
void set_help_format(CLI::App& root);

}  // namespace millrace::cli
