// SPDX-License-Identifier: Apache-2.0
//
// The input of `millrace table put` and `millrace table load`. The path "-" means standard input.
#pragma once

#include <cstdint>
#include <string>

#include "cli/input/table_text.h"

namespace millrace::cli {

// Reads the whole input as one value. kTooLarge: the input exceeds the limit for a value.
Result<std::string> read_table_value(const std::string& path);

// Puts one entry for each line that is not empty, many at a time, and returns their number. The last line of a key
// wins. An error names the first line that failed; all lines before it are stored.
Result<std::uint64_t> load_table_lines(Table& table, TableText format, const std::string& path);

}  // namespace millrace::cli
