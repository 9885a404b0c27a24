// SPDX-License-Identifier: Apache-2.0
//
// One version of the credentials, checked and ready for handshakes. Immutable, and private to this room. Any thread.
#pragma once

#include <memory>
#include <optional>
#include <vector>

#include "common/tls/credentials.h"
#include "common/tls/x509.h"

namespace millrace::tls {

class Context {
public:
    // `files` only names the sources in errors. `previous` is the context that this one replaces.
    static Result<std::shared_ptr<const Context>> make(Pems pems, const Files& files, WallTime now,
                                                       const Context* previous = nullptr);

    // Whether `shown` is our certificate, or was just before the last reload.
    bool is_own(const X509* shown) const;

    Pems pems;
    Files names;
    CertificatePtr previous_certificate;
    std::vector<CertificatePtr> own_authorities;
    Owned<SSL_CTX, SSL_CTX_free> library;
    std::optional<CertificateFacts> certificate;  // the one in our chain that expires first
    std::optional<CertificateFacts> authority;    // the one that expires last; nothing if we trust the system's
};

// "the key file 'a.key'", or "the key" if `path` is empty.
std::string source_name(const std::string& thing, const std::string& path);

}  // namespace millrace::tls
