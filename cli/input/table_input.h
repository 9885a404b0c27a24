// SPDX-License-Identifier: Apache-2.0
//
// The input of `millrace table put` and `millrace table load`. The path "-" means standard input.
#pragma once

#include <cstdint>
#include <string>

#include "cli/input/table_rows.h"

namespace millrace::cli {

// Reads the whole input as one value. kTooLarge: the input exceeds the limit for a value.
Result<std::string> read_table_value(const std::string& path);

struct LoadedRows {
    std::uint64_t count = 0;
    std::string remark;  // a sentence that the user should read, or ""
};

// Puts one entry for each row that is not empty, many at a time. The last row of a key wins. An error names the first
// line that failed; all lines before it are stored.
Result<LoadedRows> load_table_rows(Table& table, TableText text, std::optional<RowFormat> format,
                                   const std::string& path);

}  // namespace millrace::cli
