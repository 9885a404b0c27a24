// SPDX-License-Identifier: Apache-2.0
//
// Parses and formats lists of controller addresses.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "common/base/result.h"
#include "common/runtime/network.h"

namespace millrace::client {

inline constexpr std::size_t kControllersMax = 32;

// "HOST:PORT,HOST:PORT", with 1 to kControllersMax addresses. Ignores blanks around entries, empty and repeated
// entries, and the Java client's "tcp://" and "pravega://". kInvalidArgument names the bad entry.
Result<std::vector<Endpoint>> parse_controllers(std::string_view text);

// Formats the list in the syntax that parse_controllers() accepts.
std::string spell_controllers(const std::vector<Endpoint>& controllers);

}  // namespace millrace::client
