// SPDX-License-Identifier: Apache-2.0
//
// Lays out a table for people. Pure.
#pragma once

#include <string>
#include <vector>

namespace millrace::cli {

// Pads the columns to equal width and separates them with two spaces. The first row is the header.
std::string format_table(const std::vector<std::vector<std::string>>& rows);

}  // namespace millrace::cli
