// SPDX-License-Identifier: Apache-2.0
//
// How a client checks the servers, and how it proves who it is. Both are part of ClientOptions.
#pragma once

#include <functional>
#include <string>

#include "common/base/result.h"

namespace millrace {

// TLS is on if any member is set, or if the controller's address begins with "tls://". It then covers all connections.
// The files are PEM. The client reads them again for new connections, so they may be replaced while it runs.
struct TlsOptions {
    bool enabled = false;
    // The certificate authorities to trust. Empty means those of the system.
    std::string ca_file{};
    // A client certificate. Its common name is the user, unless there are other credentials.
    std::string certificate_file{};
    // The certificate's unencrypted key. Empty means that certificate_file holds it.
    std::string key_file{};
    // The name that every server's certificate must have. Empty means the host that the client connects to.
    std::string server_name{};
};

// Give a user with a password, or a token file, or a token function.
struct ClientCredentials {
    std::string user{};
    std::string password{};
    // A file with a bearer token (JWT). The client reads it again while it runs, so it may be replaced.
    std::string token_file{};
    // Returns a bearer token. The client calls it before a controller call if its last token is older than a second,
    // and after a refusal; so keep the token until it is about to expire. It runs on a thread of the client, one call
    // at a time, and must not use the client. Controller calls wait for it without a time limit. The client retries
    // after kUnavailable, and reports other errors as kUnauthenticated.
    std::function<Result<std::string>()> token{};
    // Without TLS, the client sends passwords and tokens only to localhost, 127.x.x.x and ::1, unless this is true.
    bool allow_plaintext = false;
};

}  // namespace millrace
