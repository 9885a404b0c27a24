// SPDX-License-Identifier: Apache-2.0
//
// Tells ClientOptions::log when the client loses a server, and when it reaches it again. Without that hook it says
// nothing, because the client repairs its connections by itself.
// Thread rule: the client's thread.
#pragma once

#include <string>

#include "common/base/error.h"

namespace millrace::client {

void log_lost(const std::string& server, const Error& reason);
void log_reached(const std::string& server);

}  // namespace millrace::client
