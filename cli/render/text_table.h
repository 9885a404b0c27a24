// SPDX-License-Identifier: Apache-2.0
//
// Lays out a table for people. Pure.
#pragma once

#include <string>
#include <vector>

#include "server/frontend/words.h"

namespace millrace::cli {

// Pads the columns to equal width and separates them with two spaces. The first row is the header.
std::string format_table(const std::vector<std::vector<std::string>>& rows);

using server::counted_with_commas;
using server::rounded_size;

}  // namespace millrace::cli
