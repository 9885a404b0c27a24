// SPDX-License-Identifier: Apache-2.0
//
// Adds a client's credentials to every controller call. Thread rule: as rpc::Rpc.
#pragma once

#include <memory>

#include "common/rpc/rpc.h"
#include "common/runtime/runtime.h"
#include "millrace/security.h"

namespace millrace::client {

// Whether there is a password or a bearer token to send.
inline bool has_secret(const ClientCredentials& credentials) {
    return !credentials.user.empty() || !credentials.token_file.empty() || credentials.token != nullptr;
}

// kInvalidArgument names the members that do not fit together.
Result<void> check_credentials(const ClientCredentials& credentials);

// Unless `may_travel`, a channel to another machine sends nothing and fails with kUnavailable, so that the client stays
// with the controllers that it may use. REQUIRES: has_secret(credentials).
std::unique_ptr<rpc::Rpc> with_login(Runtime runtime, std::unique_ptr<rpc::Rpc> inner, ClientCredentials credentials,
                                     bool may_travel);

}  // namespace millrace::client
