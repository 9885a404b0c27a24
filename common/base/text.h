// SPDX-License-Identifier: Apache-2.0
//
// Small functions on text. Pure; any thread.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace millrace {

std::string join(const std::vector<std::string>& words, const std::string& between);

// 1234567 -> "1,234,567"
std::string with_commas(std::uint64_t number);

}  // namespace millrace
