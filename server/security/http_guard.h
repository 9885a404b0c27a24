// SPDX-License-Identifier: Apache-2.0
//
// Decides who may read the pages of the HTTP port. Thread rule: the HTTP server's.
#pragma once

#include <cstddef>
#include <map>
#include <string>

#include "common/http/http_server.h"

namespace millrace::auth {
class Authenticator;
struct Credentials;
struct Identity;
}  // namespace millrace::auth

namespace millrace::server {

auth::Credentials credentials_of(const telemetry::HttpRequest& request);
// kPermissionDenied unless the caller has READ on the root. The audit log records a refusal.
Result<void> check_metrics_reader(const auth::Identity& caller, const std::string& peer);
// Adds the headers that tell the receiver of a 401 how to log in.
void add_challenges(telemetry::HttpResponse& response, bool offers_basic);

// Returns a hook that lets only users with READ on the root reach the server's handlers. The paths of `detailed` are
// the exception: such users get these pages, and everybody else reaches the server's own handler.
// At most `checks_max` requests wait for a check, so that they leave connections for probes.
telemetry::HttpHook guard_pages(auth::Authenticator& authenticator,
                                std::map<std::string, telemetry::HttpServer::Handler> detailed, std::size_t checks_max);

}  // namespace millrace::server
