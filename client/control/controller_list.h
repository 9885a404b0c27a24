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
// entries. "tls://" may come first, and so may the Java client's "ssl://", "pravegas://", "tcp://" and "pravega://".
// kInvalidArgument names the bad entry, unless the text may hold a password.
Result<std::vector<Endpoint>> parse_controllers(std::string_view text);

// Whether the list begins with a scheme that means TLS.
bool asks_for_tls(std::string_view text);
// Whether the text looks like "user:password@host", so that no message may quote it.
inline bool may_hold_password(std::string_view text) { return text.find('@') != std::string_view::npos; }

// Formats the list in the syntax that parse_controllers() accepts.
std::string spell_controllers(const std::vector<Endpoint>& controllers);

}  // namespace millrace::client
