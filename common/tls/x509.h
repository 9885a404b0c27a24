// SPDX-License-Identifier: Apache-2.0
//
// Owning pointers to OpenSSL's objects, and the reading of PEM text. Private to this room. Any thread.
#pragma once

#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "common/tls/certificates.h"

namespace millrace::tls {

template <auto kFree>
struct Freed {
    void operator()(auto* object) const { kFree(object); }
};
template <class T, auto kFree>
using Owned = std::unique_ptr<T, Freed<kFree>>;

using BioPtr = Owned<BIO, BIO_free>;
using CertificatePtr = Owned<X509, X509_free>;
using KeyPtr = Owned<EVP_PKEY, EVP_PKEY_free>;
using SslPtr = Owned<SSL, SSL_free>;

// A name in the subject never counts as a host name, so that a user's certificate cannot pose as a server's.
inline constexpr unsigned kHostRules = X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS | X509_CHECK_FLAG_NEVER_CHECK_SUBJECT;

// Returns the reason for this thread's first queued OpenSSL error, and empties the queue.
std::string take_library_error();

// Returns at least one certificate. `what` begins each error: "the certificate file 'a.pem'".
Result<std::vector<CertificatePtr>> read_certificates(std::string_view pem, const std::string& what);
Result<KeyPtr> read_key(std::string_view pem, const std::string& what);

// The strings contain no control characters, so they are safe to print.
CertificateFacts facts_of(X509* certificate);
// kInvalidArgument if the certificate has expired or is not valid yet.
Result<void> check_dates(const CertificateFacts& facts, WallTime now, const std::string& what);

// Returns a host as certificates spell it: without brackets, an IPv6 zone or a final dot.
std::string bare_host(std::string host);
bool is_address(const std::string& host);

std::time_t to_seconds(WallTime time);

}  // namespace millrace::tls
