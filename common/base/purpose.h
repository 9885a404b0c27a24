// SPDX-License-Identifier: Apache-2.0
//
// The purpose of a write. On a nearly full disk, writes that eventually free space (truncate, seal, delete) may use a
// reserve. All other writes fail or wait.
#pragma once

#include <cstdint>

namespace millrace {

enum class Purpose : std::uint8_t { kOrdinary, kMakesRoom };

}  // namespace millrace
