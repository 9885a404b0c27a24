// SPDX-License-Identifier: Apache-2.0
//
// Authenticates and authorizes the calls that a controller serves, by their rows in proto/controller/methods.h, and
// puts delegation tokens into the replies (docs/operate/permissions.md). Handlers know nothing of users.
// Thread rule: that of the wrapped Rpc. Lifetime: the authenticator and the tokens outlive all servers and channels.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "common/auth/authenticator.h"
#include "common/auth/tokens.h"
#include "common/rpc/rpc.h"
#include "common/telemetry/metrics.h"

namespace millrace::controller::access {

// Delays or refuses a client's call that concerns this scope. The client receives the error. Calls of nodes are exempt.
using Admit = std::function<Task<Result<void>>(std::string scope)>;

struct GuardOptions {
    Admit admit{};  // sees only calls that the user's rules allow; may be empty
    // Receives the peer and the user of each call whose credentials are right; a node has no user. May be empty.
    std::function<void(const std::string& peer, std::string_view user)> on_login{};
};

struct GuardMetrics {
    telemetry::ErrorCounters refusals{"millrace_controller_refusals_total",
                                      "Calls that the controller refused before it handled them, by error code"};
};

// Wraps `inner`.
// - serve() fails with kInternal if a handler has no row. It refuses unknown methods itself, without `otherwise`.
//   A refused call never reaches its handler. It ends with kUnauthenticated, kPermissionDenied, kInvalidArgument (a
//   malformed message or name), kUnsupported, kUnavailable (too many failed logins), kNotFound (a token for a
//   missing object), or the error of `admit`.
// - channel() adds a node token to every call. So use it only for addresses of this cluster's nodes.
std::unique_ptr<rpc::Rpc> guard_calls(std::unique_ptr<rpc::Rpc> inner, auth::Authenticator& authenticator,
                                      const auth::TokenAuthority& tokens, GuardOptions options = {});

// Wraps `inner` to apply `admit` and the audit log on a server without security. Such a server cannot tell a client
// from a node that forwards a call, so it believes the call's headers.
std::unique_ptr<rpc::Rpc> limit_calls(std::unique_ptr<rpc::Rpc> inner, Admit admit);

}  // namespace millrace::controller::access
