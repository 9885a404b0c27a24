// SPDX-License-Identifier: Apache-2.0
//
// Levels of access to a resource.
#pragma once

#include <cstdint>

namespace millrace {

// Each level includes the ones before it.
enum class Permission : std::uint8_t { kNone, kRead, kReadUpdate };

}  // namespace millrace
