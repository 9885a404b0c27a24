// SPDX-License-Identifier: Apache-2.0
//
// Finds the size and the abilities of the terminal, and reads single keys. Any thread.
#pragma once

#include <cstddef>
#include <string>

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

// Makes the terminal on stdin pass each key at once and without an echo, until a signal or restore_terminal() changes
// it back. Returns false if stdin is no terminal, or if the process runs in the background. Call it at most once.
bool begin_reading_keys();
// Never blocks. REQUIRES: begin_reading_keys() has returned true.
std::string typed_keys();
void restore_terminal();

}  // namespace millrace::cli
