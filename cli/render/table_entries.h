// SPDX-License-Identifier: Apache-2.0
//
// The entries of a table, as `millrace table list` and `millrace table get` print them.
#pragma once

#include <functional>
#include <string>

#include "cli/input/table_text.h"

namespace millrace::cli {

struct EntryStyle {
    TableText format;
    bool json = false;
    bool keys_only = false;
};

std::string entry_json(const TableEntry& entry, const EntryStyle& style);

// Passes one line for each entry to `print`, many at a time. Returns its first error, or else its last result.
Result<int> print_entries(TableIterator& entries, const EntryStyle& style,
                          const std::function<Result<int>(const std::string&)>& print);

}  // namespace millrace::cli
