// SPDX-License-Identifier: Apache-2.0
//
// Finds the size and the abilities of the terminal. Any thread.
#pragma once

#include <cstddef>

namespace millrace::cli {

bool is_terminal(int descriptor);
struct TerminalSize {
    std::size_t columns = 80;
    std::size_t lines = 50;
};
// The size of the descriptor's terminal. Falls back to COLUMNS and LINES, then to the default.
TerminalSize terminal_size(int descriptor);
// Whether the environment's locale uses UTF-8.
bool locale_is_utf8();

}  // namespace millrace::cli
