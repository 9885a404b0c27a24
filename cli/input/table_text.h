// SPDX-License-Identifier: Apache-2.0
//
// Keys and values as `millrace table` reads and prints them: plain text, or hexadecimal digits with --hex. In a line,
// tabs separate the fields, and \t, \n, \r, \\ and \xNN stand for bytes. Pure; any thread.
#pragma once

#include <string>
#include <string_view>

#include "millrace/table.h"

namespace millrace::cli {

struct TableText {
    bool hex = false;
    bool with_secondary = false;

    // Parses a command-line argument. Arguments have no escape sequences.
    Result<std::string> parse_argument(std::string_view text) const;
    // Parses a line: KEY, the secondary key if the table has one, and VALUE. The value may contain further tabs.
    Result<TablePut> parse_line(std::string_view line) const;

    // The results are UTF-8 without control characters, apart from the tab between the two keys.
    std::string field(std::string_view bytes) const;
    std::string key_fields(const TableKey& key) const;
};

}  // namespace millrace::cli
