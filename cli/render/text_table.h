// SPDX-License-Identifier: Apache-2.0
//
// Lays out a table for people. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace millrace::cli {

// Pads the columns to equal width and separates them with two spaces. The first row is the header.
std::string format_table(const std::vector<std::vector<std::string>>& rows);

// 1234, "byte" -> "1,234 bytes"
std::string counted_with_commas(std::uint64_t count, std::string_view one);

// "950 B", "37.7 KiB": three digits, as in the console.
std::string rounded_size(double bytes);

}  // namespace millrace::cli
