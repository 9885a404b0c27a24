// SPDX-License-Identifier: Apache-2.0
//
// Keys and values as `millrace table` reads and prints them: plain text, or hexadecimal digits with --hex. In a line,
// tabs separate the fields, and \t, \n, \r, \\ and \xNN stand for bytes. Pure; any thread.
#pragma once

#include <string>
#include <string_view>

#include "millrace/table.h"

namespace millrace::cli {

// A last column that says that its line has escapes. In a spreadsheet, the same characters would be text.
inline constexpr std::string_view kEscapedMark = "#escaped";

struct TableText {
    bool hex = false;
    bool with_secondary = false;
    bool is_padded = true;  // otherwise a zero byte at the end belongs to its key

    // Parses a command-line argument. Arguments have no escape sequences.
    Result<std::string> parse_argument(std::string_view text) const;
    // Reverses field().
    Result<std::string> parse_field(std::string_view text) const;

    // The results are UTF-8 without control characters, apart from the tab between the two keys.
    std::string field(std::string_view bytes) const;
    std::string key_fields(const TableKey& key) const;
    // A line that `load` reads without a --format.
    std::string line(const TableKey& key, std::string_view value) const;
};

}  // namespace millrace::cli
