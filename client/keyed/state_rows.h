// SPDX-License-Identifier: Apache-2.0
//
// How a key of any bytes and length gets a row in a table of states (docs/formats/workers.md#states). Any thread.
#pragma once

#include <string>
#include <string_view>

#include "common/base/result.h"

namespace millrace::client::keyed {

inline constexpr std::string_view kHashedRowPrefix = "#millrace=";

// Returns the name of the key's row, or an empty string if the key itself is that name.
std::string hashed_row_name(std::string_view key, int key_bytes);

// The value of a row with a hashed name.
std::string encode_hashed_row(std::string_view key, std::string_view state);
// Returns the state. Errors: kCorrupt (also the row of another key), kUnsupported (a newer version).
Result<std::string> decode_hashed_row(std::string_view key, std::string_view value);
// The same errors.
Result<std::string> key_of_hashed_row(std::string_view value);

}  // namespace millrace::client::keyed
