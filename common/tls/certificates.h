// SPDX-License-Identifier: Apache-2.0
//
// Makes and describes X.509 certificates, as PEM text. Keys are ECDSA P-256 in unencrypted PKCS #8, which Java, rustls
// and OpenSSL all read. Nothing here touches a file. Any thread.
#pragma once

#include <chrono>
#include <string>
#include <string_view>
#include <vector>

#include "common/base/result.h"
#include "common/runtime/clock.h"

namespace millrace::tls {

struct KeyPair {
    std::string certificate;
    std::string key;  // secret
};

enum class Role : std::uint8_t {
    kServer,  // for servers and nodes: it serves connections and also opens them
    kClient,  // it only opens connections
};

struct CertificateRequest {
    Role role = Role::kClient;
    std::string common_name;  // 1 to 64 characters
    // The host names and IP addresses by which clients reach a server. kServer needs at least one.
    std::vector<std::string> hosts{};
    std::chrono::hours life{24 * 365};
};

struct CertificateFacts {
    std::string common_name;         // empty if the subject has none, or several
    std::string issuer;              // "CN=Millrace CA"
    std::vector<std::string> hosts;  // names as written; addresses in canonical form
    WallTime not_before;
    WallTime not_after;
    bool is_authority = false;
};

// New certificates are valid from one day before `now`, so that a peer with a slow clock accepts them.
Result<KeyPair> make_authority(const std::string& common_name, WallTime now,
                               std::chrono::hours life = std::chrono::hours{24 * 3650});
// Makes a key and a certificate for it, which expires no later than the authority. kInvalidArgument names the cause: a
// bad name, or an authority that has expired, is none, or does not match its key.
Result<KeyPair> issue(const KeyPair& authority, const CertificateRequest& request, WallTime now);

// Describes the first certificate in `pem`.
Result<CertificateFacts> describe(std::string_view pem);
// Whether a client that connects to `host`, a name or an address, accepts the first certificate in `pem` for it.
bool covers_host(std::string_view pem, const std::string& host);
// Whether the first certificate in `pem` is valid at `now` and leads to an authority in `authorities_pem`.
Result<void> verify(std::string_view pem, std::string_view authorities_pem, WallTime now);

// "2027-01-31 12:00:00 UTC"
std::string date_text(WallTime time);

}  // namespace millrace::tls
