// SPDX-License-Identifier: Apache-2.0
//
// The extensions satisfy the strictest clients. rustls needs host names in subjectAltName, and refuses a server
// certificate that is also an authority. Python 3.13 needs key identifiers and an authority with a key usage.
#include "common/tls/certificates.h"

#include <openssl/err.h>
#include <openssl/pem.h>

#include <algorithm>
#include <ctime>

#include "common/tls/x509.h"

namespace millrace::tls {

namespace {

constexpr std::chrono::hours kBackdating{24};
constexpr int kSerialBits = 127;

struct Draft {
    CertificatePtr certificate;
    KeyPtr key;
};

Error cannot_make() { return Error{ErrorCode::kInternal, "cannot make a certificate: " + take_library_error()}; }

Result<Draft> begin_certificate(const std::string& common_name, WallTime now, WallTime end) {
    Draft draft{CertificatePtr{X509_new()}, KeyPtr{EVP_PKEY_Q_keygen(nullptr, nullptr, "EC", "P-256")}};
    X509* const made = draft.certificate.get();
    const Owned<BIGNUM, BN_free> serial{BN_new()};
    const bool begun = made != nullptr && draft.key && serial && X509_set_version(made, X509_VERSION_3) == 1 &&
                       BN_rand(serial.get(), kSerialBits, BN_RAND_TOP_ONE, BN_RAND_BOTTOM_ANY) == 1 &&
                       BN_to_ASN1_INTEGER(serial.get(), X509_get_serialNumber(made)) != nullptr &&
                       ASN1_TIME_set(X509_getm_notBefore(made), to_seconds(now - kBackdating)) != nullptr &&
                       ASN1_TIME_set(X509_getm_notAfter(made), to_seconds(end)) != nullptr &&
                       X509_set_pubkey(made, draft.key.get()) == 1;
    if (!begun) return cannot_make();
    const bool named = X509_NAME_add_entry_by_NID(X509_get_subject_name(made), NID_commonName, MBSTRING_UTF8,
                                                  reinterpret_cast<const unsigned char*>(common_name.data()),
                                                  static_cast<int>(common_name.size()), -1, 0) == 1;
    if (!named || std::ranges::any_of(common_name, [](unsigned char c) { return c < 0x20 || c == 0x7F; })) {
        ERR_clear_error();
        return Error{ErrorCode::kInvalidArgument,
                     "a certificate's common name needs 1 to 64 characters of UTF-8, and no control characters"};
    }
    return draft;
}

bool is_host_name(std::string_view name) {
    if (name.starts_with("*.")) name.remove_prefix(2);
    const auto allowed = [](unsigned char c) {
        return (c < 0x80 && std::isalnum(c) != 0) || c == '-' || c == '_' || c == '.';
    };
    return !name.empty() && name.size() <= 253 && !name.starts_with('.') && !name.ends_with('.') &&
           name.find("..") == std::string_view::npos && std::ranges::all_of(name, allowed);
}

// Returns the value of subjectAltName in OpenSSL's notation. The checks keep commas out of it.
Result<std::string> alternative_names(const std::vector<std::string>& hosts) {
    std::vector<std::string> seen;
    std::string names;
    for (const std::string& given : hosts) {
        const std::string host = bare_host(given);
        if (!is_address(host) && !is_host_name(host)) {
            return Error{ErrorCode::kInvalidArgument, "'" + given + "' is neither a host name nor an IP address"};
        }
        if (std::ranges::find(seen, host) != seen.end()) continue;
        seen.push_back(host);
        names += std::string{names.empty() ? "" : ","} + (is_address(host) ? "IP:" : "DNS:") + host;
    }
    return names;
}

std::string text_of(const BioPtr& written) {
    char* text = nullptr;
    const long length = BIO_get_mem_data(written.get(), &text);
    return {text, static_cast<std::size_t>(length)};
}

using Extensions = std::vector<std::pair<int, std::string>>;

Result<KeyPair> sign(const Draft& draft, Extensions extensions, X509* issuer, EVP_PKEY* issuer_key) {
    X509* const made = draft.certificate.get();
    if (X509_set_issuer_name(made, X509_get_subject_name(issuer)) != 1) return cannot_make();
    extensions.emplace_back(NID_subject_key_identifier, "hash");
    if (issuer != made) extensions.emplace_back(NID_authority_key_identifier, "keyid,issuer");
    X509V3_CTX context{};
    X509V3_set_ctx(&context, issuer, made, nullptr, nullptr, 0);
    for (const auto& [id, value] : extensions) {
        const Owned<X509_EXTENSION, X509_EXTENSION_free> extension{
            X509V3_EXT_conf_nid(nullptr, &context, id, value.c_str())};
        if (!extension || X509_add_ext(made, extension.get(), -1) != 1) return cannot_make();
    }
    const bool has_own_digest = EVP_PKEY_is_a(issuer_key, "ED25519") == 1 || EVP_PKEY_is_a(issuer_key, "ED448") == 1;
    const BioPtr certificate{BIO_new(BIO_s_mem())};
    const BioPtr key{BIO_new(BIO_s_secmem())};
    const bool written =
        X509_sign(made, issuer_key, has_own_digest ? nullptr : EVP_sha256()) > 0 &&
        PEM_write_bio_X509(certificate.get(), made) == 1 &&
        PEM_write_bio_PrivateKey(key.get(), draft.key.get(), nullptr, nullptr, 0, nullptr, nullptr) == 1;
    if (!written) return cannot_make();
    return KeyPair{text_of(certificate), text_of(key)};
}

}  // namespace

Result<KeyPair> make_authority(const std::string& common_name, WallTime now, std::chrono::hours life) {
    MR_TRY(const Draft draft, begin_certificate(common_name, now, now + life));
    return sign(draft, {{NID_basic_constraints, "critical,CA:TRUE"}, {NID_key_usage, "critical,keyCertSign,cRLSign"}},
                draft.certificate.get(), draft.key.get());
}

Result<KeyPair> issue(const KeyPair& authority, const CertificateRequest& request, WallTime now) {
    const std::string what = "the authority's certificate";
    MR_TRY(const auto chain, read_certificates(authority.certificate, what));
    MR_TRY(const KeyPtr key, read_key(authority.key, "the authority's key"));
    // During a change of authority, the file holds the old and the new certificate.
    const auto issuer =
        std::ranges::find_if(chain, [&](const auto& one) { return X509_check_private_key(one.get(), key.get()) == 1; });
    ERR_clear_error();
    if (issuer == chain.end()) return Error{ErrorCode::kInvalidArgument, "the authority's key does not match " + what};
    const CertificateFacts facts = facts_of(issuer->get());
    if (!facts.is_authority) return Error{ErrorCode::kInvalidArgument, what + " may not sign certificates"};
    MR_TRY_VOID(check_dates(facts, now, what));
    const bool serves = request.role == Role::kServer;
    if (serves && request.hosts.empty()) {
        return Error{ErrorCode::kInvalidArgument, "a server's certificate needs a host name or an IP address"};
    }

    Extensions extensions{{NID_basic_constraints, "critical,CA:FALSE"},
                          {NID_key_usage, "critical,digitalSignature"},
                          {NID_ext_key_usage, serves ? "serverAuth,clientAuth" : "clientAuth"}};
    MR_TRY(const std::string names, alternative_names(request.hosts));
    if (!names.empty()) extensions.emplace_back(NID_subject_alt_name, names);
    MR_TRY(const Draft draft,
           begin_certificate(request.common_name, now, std::min<WallTime>(now + request.life, facts.not_after)));
    return sign(draft, std::move(extensions), issuer->get(), key.get());
}

Result<CertificateFacts> describe(std::string_view pem) {
    MR_TRY(const auto chain, read_certificates(pem, "the certificate"));
    return facts_of(chain.front().get());
}

bool covers_host(std::string_view pem, const std::string& host) {
    const auto chain = read_certificates(pem, "the certificate");
    const std::string bare = bare_host(host);
    if (!chain || bare.empty()) return false;
    X509* const first = chain->front().get();
    return (is_address(bare) ? X509_check_ip_asc(first, bare.c_str(), 0)
                             : X509_check_host(first, bare.data(), bare.size(), kHostRules, nullptr)) == 1;
}

Result<void> verify(std::string_view pem, std::string_view authorities_pem, WallTime now) {
    MR_TRY(const auto chain, read_certificates(pem, "the certificate"));
    MR_TRY(const auto authorities, read_certificates(authorities_pem, "the list of authorities"));
    const CertificateFacts facts = facts_of(chain.front().get());
    MR_TRY_VOID(check_dates(facts, now, "the certificate"));
    const Owned<X509_STORE, X509_STORE_free> store{X509_STORE_new()};
    for (const CertificatePtr& authority : authorities) X509_STORE_add_cert(store.get(), authority.get());
    const Owned<STACK_OF(X509), [](STACK_OF(X509) * list) { sk_X509_free(list); }> shown{sk_X509_new_null()};
    for (const CertificatePtr& certificate : chain) sk_X509_push(shown.get(), certificate.get());
    const Owned<X509_STORE_CTX, X509_STORE_CTX_free> check{X509_STORE_CTX_new()};
    if (X509_STORE_CTX_init(check.get(), store.get(), chain.front().get(), shown.get()) != 1) {
        return Error{ErrorCode::kInternal, "cannot verify a certificate: " + take_library_error()};
    }
    X509_STORE_CTX_set_flags(check.get(), X509_V_FLAG_PARTIAL_CHAIN);
    X509_STORE_CTX_set_time(check.get(), 0, to_seconds(now));
    if (X509_verify_cert(check.get()) == 1) return ok();
    ERR_clear_error();
    return Error{ErrorCode::kInvalidArgument, "the certificate, issued by '" + facts.issuer +
                                                  "', does not lead to a trusted authority: " +
                                                  X509_verify_cert_error_string(X509_STORE_CTX_get_error(check.get()))};
}

std::string date_text(WallTime time) {
    const std::time_t seconds = to_seconds(time);
    std::tm parts{};
    gmtime_r(&seconds, &parts);
    char text[64];
    return {text, std::strftime(text, sizeof text, "%Y-%m-%d %H:%M:%S UTC", &parts)};
}

}  // namespace millrace::tls
