// SPDX-License-Identifier: Apache-2.0
//
// How a key of any bytes and length gets a row in a table of states (docs/formats/bookmarks.md#states). Any thread.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "millrace/table.h"

namespace millrace::client::keyed {

// Returns the name of the key's row, or an empty string if the key itself is that name.
std::string hashed_row_name(std::string_view key, int key_bytes);

// The value of a row with a hashed name.
std::string encode_hashed_row(std::string_view key, std::string_view state);
// Returns the state. Errors: kCorrupt (also the row of another key), kUnsupported (a newer version).
Result<std::string> decode_hashed_row(std::string_view key, std::string_view value);

// Like Table::get(), but in a table of states it also finds a key whose row has a hashed name.
Result<std::optional<TableEntry>> get_by_real_key(Table& table, const TableKey& key);

}  // namespace millrace::client::keyed
