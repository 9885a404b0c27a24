// SPDX-License-Identifier: Apache-2.0
//
// Keeps the pages of other sites from using the REST API through a user's browser (docs/use/rest.md). Pure.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "common/base/result.h"
#include "common/http/http_server.h"

namespace millrace::server::rest {

using Headers = std::map<std::string, std::string>;  // names in lower case

// kPermissionDenied if a browser says that a page of another origin made the request.
Result<void> check_origin(const Headers& headers);

bool is_listed_origin(const Headers& headers, const std::vector<std::string>& origins);
// Lets the page that made the request read the response. REQUIRES: is_listed_origin().
void share_with_origin(telemetry::HttpResponse& response, const Headers& headers);
// The consent to a request that a browser announces with OPTIONS.
telemetry::HttpResponse preflight_reply();

// A page can point its own host name at this server (DNS rebinding), and then counts as the same origin. So this
// returns kPermissionDenied if a browser uses a public name that `hosts` lacks.
Result<void> check_host(const Headers& headers, const std::vector<std::string>& hosts);

}  // namespace millrace::server::rest
