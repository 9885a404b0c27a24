// SPDX-License-Identifier: Apache-2.0
//
// Authenticates and authorizes the calls that a controller serves, by their rows in proto/controller/methods.h, and
// puts delegation tokens into the replies (docs/operate/permissions.md). Handlers know nothing of users.
// Thread rule: that of the wrapped Rpc. Lifetime: the authenticator and the tokens outlive all servers and channels.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "common/auth/authenticator.h"
#include "common/auth/tokens.h"
#include "common/rpc/rpc.h"
#include "common/telemetry/metrics.h"

namespace millrace::controller::access {

// Decides whether a user's call may run now, after the guard has authorized it. `scope` is a valid name, or empty if
// the call concerns no single scope. The caller receives the error. Calls of nodes are exempt.
using Admit = std::function<Result<void>(std::string_view user, std::string_view scope)>;

struct GuardOptions {
    // The permission on a reader group that lets a user create, join, change and delete it. Pravega's default is kRead.
    Permission to_use_groups = Permission::kRead;
    Admit admit{};  // if empty, every authorized call runs
};

struct GuardMetrics {
    telemetry::ErrorCounters refusals{"millrace_controller_refusals_total",
                                      "Calls that the controller refused before it handled them, by error code"};
};

// Wraps `inner`.
// - serve() fails with kInternal if a handler has no row. It refuses unknown methods itself, without `otherwise`.
//   A refused call never reaches its handler. It ends with kUnauthenticated, kPermissionDenied, kInvalidArgument (a
//   malformed message or name), kUnsupported, kUnavailable (too many failed logins), or the error of `admit`.
// - channel() adds a node token to every call. So use it only for addresses of this cluster's nodes.
std::unique_ptr<rpc::Rpc> guard_calls(std::unique_ptr<rpc::Rpc> inner, auth::Authenticator& authenticator,
                                      const auth::TokenAuthority& tokens, GuardOptions options = {});

}  // namespace millrace::controller::access
