// SPDX-License-Identifier: Apache-2.0
//
// Serves the files of the web console, which the build embeds. Pure; any thread.
#pragma once

#include <optional>
#include <string_view>

#include "common/http/http_server.h"

namespace millrace::server {

// Answers a GET of "/", "/console" or a path below "/console/", and returns nothing for other paths.
// The files hold no data of the server, so they need no login.
std::optional<telemetry::HttpResponse> console_page(std::string_view path);

}  // namespace millrace::server
