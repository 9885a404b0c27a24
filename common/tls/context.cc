// SPDX-License-Identifier: Apache-2.0
#include "common/tls/context.h"

#include <openssl/err.h>

#include "common/tls/handshake.h"

namespace millrace::tls {

namespace {

// For TLS 1.2: only forward secrecy with authenticated encryption, which is all that TLS 1.3 and HTTP/2 allow.
constexpr const char* kCiphers = "ECDHE+AES128+AESGCM:ECDHE+AESGCM:ECDHE+CHACHA20";
constexpr const char* kSuites = "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256";
// Finite-field groups are left out, because a stranger could make each handshake cost tens of milliseconds.
constexpr const char* kGroups = "X25519:P-256:P-384:P-521";
// A server names its authorities, so that a client can choose a certificate. A long list would bloat each handshake.
constexpr std::size_t kNamedAuthoritiesMax = 8;

bool set_protocol_rules(SSL_CTX* library) {
    // No resumption: every connection is checked against the certificates and authorities in force.
    SSL_CTX_set_options(library, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION | SSL_OP_NO_TICKET |
                                     SSL_OP_CIPHER_SERVER_PREFERENCE | SSL_OP_PRIORITIZE_CHACHA);
    SSL_CTX_set_session_cache_mode(library, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_mode(library, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_NO_AUTO_CHAIN);
    SSL_CTX_set_security_level(library, std::max(2, SSL_CTX_get_security_level(library)));
    // Any certificate in the list of authorities ends a chain, as in Java's trust stores.
    X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(library), X509_V_FLAG_PARTIAL_CHAIN);
    install_handshake_callbacks(library);
    return SSL_CTX_set_num_tickets(library, 0) == 1 && SSL_CTX_set_min_proto_version(library, TLS1_2_VERSION) == 1 &&
           SSL_CTX_set_cipher_list(library, kCiphers) == 1 && SSL_CTX_set_ciphersuites(library, kSuites) == 1 &&
           SSL_CTX_set1_groups_list(library, kGroups) == 1;
}

Error unusable(const std::string& what) {
    return Error{ErrorCode::kInvalidArgument, what + " cannot be used: " + take_library_error()};
}

Result<void> use_identity(Context& context, const Files& files, WallTime now) {
    const bool has_certificate = !context.pems.certificate.empty() || !files.certificate.empty();
    const bool has_key = !context.pems.key.empty() || !files.key.empty();
    if (!has_certificate && !has_key) return ok();
    const std::string what = source_name("certificate", files.certificate);
    const std::string key_name = source_name("key", files.key);
    if (!has_key) return Error{ErrorCode::kInvalidArgument, what + " needs its key, but none is given"};
    if (!has_certificate)
        return Error{ErrorCode::kInvalidArgument, key_name + " needs its certificate, but none is given"};

    MR_TRY(const auto chain, read_certificates(context.pems.certificate, what));
    MR_TRY(const KeyPtr key, read_key(context.pems.key, key_name));
    if (X509_check_private_key(chain.front().get(), key.get()) != 1) {
        ERR_clear_error();
        return Error{ErrorCode::kInvalidArgument,
                     key_name + " does not match " + (chain.size() > 1 ? "the first entry of " : "") + what};
    }
    context.certificate = facts_of(chain.front().get());
    MR_TRY_VOID(check_dates(*context.certificate, now, what));
    SSL_CTX* const library = context.library.get();
    if (SSL_CTX_use_certificate(library, chain.front().get()) != 1) return unusable(what);
    if (SSL_CTX_use_PrivateKey(library, key.get()) != 1) return unusable(key_name);
    for (std::size_t i = 1; i < chain.size(); ++i) {
        if (SSL_CTX_add1_chain_cert(library, chain[i].get()) != 1) return unusable(what);
        CertificateFacts facts = facts_of(chain[i].get());
        if (facts.not_after < context.certificate->not_after) context.certificate = std::move(facts);
    }
    return ok();
}

Result<void> use_authorities(Context& context, const Files& files, WallTime now) {
    SSL_CTX* const library = context.library.get();
    if (context.pems.authorities.empty() && files.authorities.empty()) {
        if (SSL_CTX_set_default_verify_paths(library) != 1) return unusable("the system's list of authorities");
        return ok();
    }
    const std::string what = source_name("CA", files.authorities);
    MR_TRY(const auto authorities, read_certificates(context.pems.authorities, what));
    for (const CertificatePtr& authority : authorities) {
        if (X509_STORE_add_cert(SSL_CTX_get_cert_store(library), authority.get()) != 1) return unusable(what);
        if (authorities.size() <= kNamedAuthoritiesMax) SSL_CTX_add_client_CA(library, authority.get());
        CertificateFacts facts = facts_of(authority.get());
        if (!context.authority || facts.not_after > context.authority->not_after) context.authority = std::move(facts);
    }
    if (now >= context.authority->not_after) return check_dates(*context.authority, now, what);
    return ok();
}

}  // namespace

Result<std::shared_ptr<const Context>> Context::make(Pems pems, const Files& files, WallTime now,
                                                     const Context* previous) {
    auto context = std::make_shared<Context>();
    context->pems = std::move(pems);
    context->names = files;
    if (previous != nullptr && previous->certificate) {
        context->previous_certificate.reset(X509_dup(SSL_CTX_get0_certificate(previous->library.get())));
    }
    ERR_clear_error();
    context->library.reset(SSL_CTX_new(TLS_method()));
    if (!context->library || !set_protocol_rules(context->library.get())) {
        return Error{ErrorCode::kInternal, "cannot set up TLS: " + take_library_error()};
    }
    MR_TRY_VOID(use_identity(*context, files, now));
    MR_TRY_VOID(use_authorities(*context, files, now));
    if (!context->pems.own_authorities.empty()) {
        MR_TRY(context->own_authorities,
               read_certificates(context->pems.own_authorities, "the server's own authority"));
    }
    return std::shared_ptr<const Context>{std::move(context)};
}

bool Context::is_own(const X509* shown) const {
    return (certificate && X509_cmp(shown, SSL_CTX_get0_certificate(library.get())) == 0) ||
           (previous_certificate && X509_cmp(shown, previous_certificate.get()) == 0);
}

std::string source_name(const std::string& thing, const std::string& path) {
    return path.empty() ? "the " + thing : "the " + thing + " file '" + path + "'";
}

}  // namespace millrace::tls
