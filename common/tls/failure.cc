// SPDX-License-Identifier: Apache-2.0
#include "common/tls/failure.h"

#include <openssl/err.h>

#include "common/tls/x509.h"

namespace millrace::tls {

namespace {

// Returns nothing for an alert that a new connection may not meet again.
const char* meaning_of_alert(int alert) {
    switch (alert) {
        case SSL_AD_UNKNOWN_CA:
            return "does not trust the authority that signed our certificate";
        case SSL_AD_CERTIFICATE_EXPIRED:
            return "refused our certificate because it has expired by that machine's clock; renew it "
                   "(docs/operate/certificates.md)";
        case SSL_AD_CERTIFICATE_REQUIRED:
            return "requires a client certificate, and we have none";
        case SSL_AD_UNSUPPORTED_CERTIFICATE:
            return "refused our certificate because it is not made for this use";
        case SSL_AD_BAD_CERTIFICATE:
        case SSL_AD_CERTIFICATE_UNKNOWN:
        case SSL_AD_CERTIFICATE_REVOKED:
        case SSL_AD_ACCESS_DENIED:
        case SSL_AD_DECRYPT_ERROR:
            return "refused our certificate; check its names, its dates and its authority";
        case SSL_AD_HANDSHAKE_FAILURE:
        case SSL_AD_INSUFFICIENT_SECURITY:
            return "refused the TLS handshake; it may require a certificate or other ciphers";
        case SSL_AD_PROTOCOL_VERSION:
            return "speaks neither TLS 1.2 nor TLS 1.3";
        case SSL_AD_NO_APPLICATION_PROTOCOL:
            return "speaks another protocol inside TLS; is it another port?";
        default:
            return nullptr;
    }
}

}  // namespace

Failure take_failure(const std::string& peer) {
    const unsigned long first = ERR_peek_error();
    const int code = ERR_GET_LIB(first) == ERR_LIB_SSL ? ERR_GET_REASON(first) : 0;
    const std::string text = take_library_error();
    const auto lasting = [&](const char* why, const std::string& what) {
        return Failure{why, Error{ErrorCode::kUnauthenticated, peer + " " + what}};
    };
    if (const char* const meaning = meaning_of_alert(code - SSL_AD_REASON_OFFSET)) {
        return lasting(reason::kRefused, meaning);
    }
    switch (code) {
        case SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE:
            return lasting(reason::kCertificate, "showed no certificate, and this port requires one");
        case SSL_R_UNSUPPORTED_PROTOCOL:
            return lasting(reason::kProtocol, meaning_of_alert(SSL_AD_PROTOCOL_VERSION));
        case SSL_R_NO_SHARED_CIPHER:
            return lasting(reason::kProtocol, "has no cipher in common with us");
        default:
            return {code == SSL_R_EXCESSIVE_MESSAGE_SIZE ? reason::kTooLarge : reason::kProtocol,
                    Error{ErrorCode::kUnavailable, "TLS with " + peer + " failed: " + text}};
    }
}

}  // namespace millrace::tls
