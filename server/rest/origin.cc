// SPDX-License-Identifier: Apache-2.0
#include "server/rest/origin.h"

#include <algorithm>
#include <array>

#include "common/base/text.h"
#include "server/rest/call.h"

namespace millrace::server::rest {
namespace {

// A browser always sends Accept-Language, and a page cannot remove it. The others are further signs.
bool is_from_browser(const Headers& headers) {
    // Some versions of Node's fetch() send Accept-Language with Sec-Fetch-Mode. A page cannot set that header, and a
    // browser sends it only together with Sec-Fetch-Site.
    return (headers.contains("accept-language") && !headers.contains("sec-fetch-mode")) || headers.contains("origin") ||
           headers.contains("referer") || headers.contains("sec-fetch-site") ||
           header_of(headers, "user-agent").starts_with("Mozilla/");
}

// Whether nobody can register this name in the public DNS.
bool is_private_host(const std::string& host) {
    constexpr std::array<std::string_view, 4> kReserved{".localhost", ".local", ".internal", ".home.arpa"};
    return host.find('.') == host.npos || host.find_first_not_of("0123456789.") == host.npos ||
           std::ranges::any_of(kReserved, [&](std::string_view suffix) { return host.ends_with(suffix); });
}

}  // namespace

Result<void> check_origin(const Headers& headers) {
    const Error foreign{
        ErrorCode::kPermissionDenied,
        "a page of another origin may not use this server; http-origins can allow it the routes for events"};
    // This header stays right behind a proxy that changes Host. Browsers send it only with TLS and to localhost.
    if (const auto site = headers.find("sec-fetch-site"); site != headers.end()) {
        if (site->second == "same-origin" || site->second == "none") return ok();
        return foreign;
    }
    if (!headers.contains("origin")) return ok();
    const std::string origin = lower_case(header_of(headers, "origin"));
    const std::string host = lower_case(header_of(headers, "host"));
    if (origin == "http://" + host || origin == "https://" + host) return ok();
    return Error{foreign.code(), foreign.detail() + ". The request has Origin '" + origin.substr(0, 200) +
                                     "' and Host '" + host.substr(0, 200) +
                                     "'; a proxy must pass Host on unchanged, with its port"};
}

bool is_listed_origin(const Headers& headers, const std::vector<std::string>& origins) {
    return std::ranges::count(origins, header_of(headers, "origin")) > 0;
}

void share_with_origin(HttpResponse& response, const Headers& headers) {
    response.headers.emplace_back("Access-Control-Allow-Origin", header_of(headers, "origin"));
    response.headers.emplace_back("Access-Control-Allow-Credentials", "true");
    response.headers.emplace_back("Access-Control-Expose-Headers", "Retry-After");
    response.headers.emplace_back("Vary", "Origin");
}

HttpResponse preflight_reply() {
    HttpResponse response = no_content();
    response.headers = {
        {"Access-Control-Allow-Headers",
         "Authorization, Content-Digest, Content-Encoding, Content-Type, Last-Event-ID, X-Requested-With"},
        {"Access-Control-Max-Age", "600"}};
    return response;
}

Result<void> check_host(const Headers& headers, const std::vector<std::string>& hosts) {
    const std::string given = lower_case(header_of(headers, "host"));
    if (!is_from_browser(headers) || given.starts_with('[')) return ok();
    const std::string host = given.substr(0, given.find(':'));
    if (is_private_host(host) || std::ranges::count(hosts, host) > 0) return ok();
    return Error{ErrorCode::kPermissionDenied,
                 "without security, a browser may not use the name '" + host +
                     "' for this server. Use its address, add the name to http-hosts, or set security = on"};
}

}  // namespace millrace::server::rest
