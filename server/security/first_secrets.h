// SPDX-License-Identifier: Apache-2.0
//
// Makes the files that a secrets directory lacks (docs/formats/secrets.md). It never replaces a file, and a second call
// finishes the work of one that crashed. Several processes may share the directory. Blocks; any thread.
#pragma once

#include <string>
#include <vector>

#include "common/base/result.h"
#include "common/runtime/clock.h"

namespace millrace::server::secrets {

// Begins the common name of each authority that Millrace makes.
inline constexpr const char* kAuthorityPrefix = "Millrace CA ";

struct Wanted {
    bool authority = true;  // ca.pem and ca.key, unless the directory has node.pem
    bool users = true;      // users, admin.password and admin.profile
    bool token_key = true;  // token.key and users.key
    // Only a new directory gets one, because the nodes of an older one may already run without it.
    bool zookeeper_password = false;
    // Whether a users file that was deleted may come back with an administrator. A server must not decide that.
    bool restores_admin = false;
    bool uses_tls = true;
    std::string controller{};  // HOST:PORT for admin.profile; empty if unknown
    // The paths in tls-cert and tls-ca. admin.profile names the second if it vouches for the first.
    std::string given_certificate{};
    std::string given_authorities{};
};

// Returns the names of the new files. A complete directory may be read-only.
Result<std::vector<std::string>> make_missing(const std::string& directory, const Wanted& wanted, WallTime now);

}  // namespace millrace::server::secrets
