// SPDX-License-Identifier: Apache-2.0
#include "common/auth/bearer.h"

#include <openssl/core_names.h>
#include <openssl/ec.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/param_build.h>
#include <openssl/pem.h>
#include <openssl/rsa.h>
#include <openssl/x509.h>

#include <algorithm>
#include <array>

#include "common/auth/crypto.h"
#include "common/auth/jwt.h"
#include "common/auth/text.h"
#include "common/auth/tokens.h"
#include "common/base/lines.h"
#include "common/base/text.h"

namespace millrace::auth {
namespace {

constexpr std::size_t kMaxBearerKeys = 64;
constexpr std::chrono::seconds kNotBeforeLeeway{60};

template <auto kFree>
struct Freer {
    template <class T>
    void operator()(T* object) const {
        kFree(object);
    }
};
template <class T, auto kFree>
using Owned = std::unique_ptr<T, Freer<kFree>>;
using PublicKey = Owned<EVP_PKEY, EVP_PKEY_free>;
using BigNumber = Owned<BIGNUM, BN_free>;

// TLS connections share this thread's queue of OpenSSL errors, and would take ours for their own.
struct ErrorQueueCleaner {
    ~ErrorQueueCleaner() { ERR_clear_error(); }
};

enum class KeyKind : std::uint8_t { kRsa, kP256, kP384, kP521, kEd25519 };

struct Algorithm {
    std::string_view name;
    KeyKind kind;
    const char* digest;
    bool pss = false;
};
constexpr std::array<Algorithm, 10> kAlgorithms{{{"RS256", KeyKind::kRsa, "SHA256"},
                                                 {"RS384", KeyKind::kRsa, "SHA384"},
                                                 {"RS512", KeyKind::kRsa, "SHA512"},
                                                 {"PS256", KeyKind::kRsa, "SHA256", true},
                                                 {"PS384", KeyKind::kRsa, "SHA384", true},
                                                 {"PS512", KeyKind::kRsa, "SHA512", true},
                                                 {"ES256", KeyKind::kP256, "SHA256"},
                                                 {"ES384", KeyKind::kP384, "SHA384"},
                                                 {"ES512", KeyKind::kP521, "SHA512"},
                                                 {"EdDSA", KeyKind::kEd25519, nullptr}}};

struct Curve {
    KeyKind kind;
    std::string_view jwk_name;
    const char* openssl_name;
    std::size_t bytes;  // of a coordinate, and of half a signature
};
constexpr std::array<Curve, 3> kCurves{{{KeyKind::kP256, "P-256", "prime256v1", 32},
                                        {KeyKind::kP384, "P-384", "secp384r1", 48},
                                        {KeyKind::kP521, "P-521", "secp521r1", 66}}};

const Algorithm* find_algorithm(std::string_view name) {
    const auto found = std::ranges::find(kAlgorithms, name, &Algorithm::name);
    return found == kAlgorithms.end() ? nullptr : &*found;
}

BigNumber big_number(std::string_view bytes) {
    return BigNumber{BN_bin2bn(unsigned_bytes(bytes), static_cast<int>(bytes.size()), nullptr)};
}

Result<KeyKind> kind_of(const EVP_PKEY* key) {
    if (EVP_PKEY_is_a(key, "ED25519") == 1) return KeyKind::kEd25519;
    if (EVP_PKEY_is_a(key, "RSA") == 1) {
        const int bits = EVP_PKEY_get_bits(key);
        if (bits < 2048 || bits > 8192) return malformed("an RSA key must have 2048 to 8192 bits");
        BIGNUM* raw = nullptr;
        EVP_PKEY_get_bn_param(key, OSSL_PKEY_PARAM_RSA_E, &raw);
        const BigNumber exponent{raw};
        // With the exponent 1, anybody could sign.
        if (!exponent || BN_is_odd(raw) == 0 || BN_is_one(raw) == 1 || BN_num_bits(raw) > 64)
            return malformed("the RSA key has an unusable exponent");
        return KeyKind::kRsa;
    }
    std::array<char, 64> group{};
    if (EVP_PKEY_is_a(key, "EC") == 1 && EVP_PKEY_get_group_name(key, group.data(), group.size(), nullptr) == 1) {
        for (const Curve& curve : kCurves)
            if (std::string_view{group.data()} == curve.openssl_name) return curve.kind;
    }
    return malformed("the key is none of RSA, P-256, P-384, P-521 and Ed25519");
}

PublicKey key_from_parameters(const char* type, OSSL_PARAM_BLD* builder) {
    const Owned<OSSL_PARAM, OSSL_PARAM_free> parameters{OSSL_PARAM_BLD_to_param(builder)};
    const Owned<EVP_PKEY_CTX, EVP_PKEY_CTX_free> context{EVP_PKEY_CTX_new_from_name(nullptr, type, nullptr)};
    EVP_PKEY* key = nullptr;
    if (parameters && context && EVP_PKEY_fromdata_init(context.get()) == 1)
        EVP_PKEY_fromdata(context.get(), &key, EVP_PKEY_PUBLIC_KEY, parameters.get());
    return PublicKey{key};
}

// A key set may also hold keys for encryption, and kinds of keys that this server does not know.
bool is_for_signatures(const nlohmann::json& jwk) {
    if (jwk.contains("use") && text_member(jwk, "use") != "sig") return false;
    if (jwk.contains("alg") && find_algorithm(text_member(jwk, "alg")) == nullptr) return false;
    if (const auto operations = jwk.find("key_ops"); operations != jwk.end()) {
        if (std::find(operations->begin(), operations->end(), "verify") == operations->end()) return false;
    }
    const std::string_view type = text_member(jwk, "kty");
    const std::string_view curve = text_member(jwk, "crv");
    return type == "RSA" || (type == "OKP" && curve == "Ed25519") ||
           (type == "EC" && std::ranges::find(kCurves, curve, &Curve::jwk_name) != kCurves.end());
}

// Returns null if the members do not form a key. REQUIRES: is_for_signatures(jwk).
PublicKey key_from_jwk(const nlohmann::json& jwk) {
    const auto member = [&jwk](const char* name) { return decode_base64(text_member(jwk, name)).value_or(""); };
    const Owned<OSSL_PARAM_BLD, OSSL_PARAM_BLD_free> builder{OSSL_PARAM_BLD_new()};
    if (!builder) return nullptr;
    const std::string_view type = text_member(jwk, "kty");
    if (type == "RSA") {
        const BigNumber modulus = big_number(member("n"));
        const BigNumber exponent = big_number(member("e"));
        if (!modulus || !exponent || OSSL_PARAM_BLD_push_BN(builder.get(), OSSL_PKEY_PARAM_RSA_N, modulus.get()) != 1 ||
            OSSL_PARAM_BLD_push_BN(builder.get(), OSSL_PKEY_PARAM_RSA_E, exponent.get()) != 1)
            return nullptr;
        return key_from_parameters("RSA", builder.get());
    }
    if (type == "OKP") {
        const std::string x = member("x");
        return PublicKey{EVP_PKEY_new_raw_public_key(EVP_PKEY_ED25519, nullptr, unsigned_bytes(x), x.size())};
    }
    const Curve& curve = *std::ranges::find(kCurves, text_member(jwk, "crv"), &Curve::jwk_name);
    std::string point = "\x04";  // uncompressed
    for (const char* name : {"x", "y"}) {
        // Some providers leave out leading zeros.
        const std::string coordinate = member(name);
        if (coordinate.empty() || coordinate.size() > curve.bytes) return nullptr;
        point += std::string(curve.bytes - coordinate.size(), '\0') + coordinate;
    }
    if (OSSL_PARAM_BLD_push_utf8_string(builder.get(), OSSL_PKEY_PARAM_GROUP_NAME, curve.openssl_name, 0) != 1 ||
        OSSL_PARAM_BLD_push_octet_string(builder.get(), OSSL_PKEY_PARAM_PUB_KEY, point.data(), point.size()) != 1)
        return nullptr;
    return key_from_parameters("EC", builder.get());
}

// Returns null if the block holds no public key.
PublicKey key_from_pem_block(std::string_view label, const unsigned char* der, long length) {
    if (label == "PUBLIC KEY") return PublicKey{d2i_PUBKEY(nullptr, &der, length)};
    if (label == "RSA PUBLIC KEY") return PublicKey{d2i_PublicKey(EVP_PKEY_RSA, nullptr, &der, length)};
    if (label != "CERTIFICATE") return nullptr;
    const Owned<X509, X509_free> certificate{d2i_X509(nullptr, &der, length)};
    return PublicKey{certificate ? X509_get_pubkey(certificate.get()) : nullptr};
}

// A JWT holds the two numbers of an ECDSA signature side by side, and OpenSSL expects DER. Returns "" on failure.
std::string ecdsa_signature_as_der(std::string_view signature, std::size_t half) {
    if (signature.size() != 2 * half) return {};
    const Owned<ECDSA_SIG, ECDSA_SIG_free> pair{ECDSA_SIG_new()};
    BigNumber r = big_number(signature.substr(0, half));
    BigNumber s = big_number(signature.substr(half));
    if (!pair || !r || !s) return {};
    ECDSA_SIG_set0(pair.get(), r.release(), s.release());
    std::string der(static_cast<std::size_t>(std::max(0, i2d_ECDSA_SIG(pair.get(), nullptr))), '\0');
    unsigned char* end = writable_bytes(der);
    if (der.empty() || i2d_ECDSA_SIG(pair.get(), &end) <= 0) return {};
    return der;
}

bool signature_is_right(EVP_PKEY* key, const Algorithm& algorithm, const JwtParts& parts) {
    const auto curve = std::ranges::find(kCurves, algorithm.kind, &Curve::kind);
    const std::string signature =
        curve == kCurves.end() ? parts.signature : ecdsa_signature_as_der(parts.signature, curve->bytes);
    const Owned<EVP_MD_CTX, EVP_MD_CTX_free> context{EVP_MD_CTX_new()};
    EVP_PKEY_CTX* settings = nullptr;  // `context` owns it
    if (signature.empty() || !context ||
        EVP_DigestVerifyInit_ex(context.get(), &settings, algorithm.digest, nullptr, nullptr, key, nullptr) != 1)
        return false;
    if (algorithm.pss && (EVP_PKEY_CTX_set_rsa_padding(settings, RSA_PKCS1_PSS_PADDING) <= 0 ||
                          EVP_PKEY_CTX_set_rsa_pss_saltlen(settings, RSA_PSS_SALTLEN_DIGEST) <= 0))
        return false;
    return EVP_DigestVerify(context.get(), unsigned_bytes(signature), signature.size(),
                            unsigned_bytes(parts.signed_text), parts.signed_text.size()) == 1;
}

// The texts of a claim that is one text or an array. Auth0 names claims by URLs, so the whole name counts before a
// path.
std::vector<std::string> texts_of_claim(const nlohmann::json& claims, const std::string& name) {
    const nlohmann::json* claim = &claims;
    for (const std::string_view part : claims.contains(name) ? std::vector<std::string_view>{name} : split(name, ".")) {
        const auto found = claim->find(std::string{part});
        if (found == claim->end()) return {};
        claim = &*found;
    }
    std::vector<std::string> texts;
    if (claim->is_string()) {
        const auto& text = claim->get_ref<const std::string&>();
        // Scopes are a list with spaces (RFC 8693), and Entra calls them "scp". A group's name may have spaces.
        if (name != "scope" && name != "scp") return {text};
        for (const std::string_view word : split(text, " "))
            if (!word.empty()) texts.emplace_back(word);
    } else if (claim->is_array()) {
        for (const nlohmann::json& one : *claim)
            if (one.is_string()) texts.push_back(one.get<std::string>());
    }
    std::ranges::sort(texts);
    texts.erase(std::ranges::unique(texts).begin(), texts.end());
    return texts;
}

enum class TokenUse : std::uint8_t { kAccess, kIdentity, kOther };

// Most providers mark no access token as one, so this function knows the marks of the other tokens that they sign.
TokenUse use_of(const nlohmann::json& header, const nlohmann::json& claims) {
    if (claims.contains("events")) return TokenUse::kOther;
    TokenUse use = TokenUse::kAccess;
    // Keycloak has the type in the claim 'typ', and Cognito in 'token_use'.
    for (std::string_view mark :
         {text_member(header, "typ"), text_member(claims, "typ"), text_member(claims, "token_use")}) {
        const std::string type = lower_case(mark.substr(mark.find('/') + 1));
        for (const char* other :
             {"logout+jwt", "secevent+jwt", "dpop+jwt", "token-introspection+jwt", "logout", "refresh", "offline"}) {
            if (type == other) return TokenUse::kOther;
        }
        if (type == "id" || type == "id_token+jwt") use = TokenUse::kIdentity;
    }
    return use;
}

// Empty if the token does not say. Entra has a claim of its own, and some providers send text.
std::optional<bool> is_email_verified(const nlohmann::json& claims) {
    std::optional<bool> verified;
    for (const char* name : {"email_verified", "xms_edov"}) {
        if (const auto claim = claims.find(name); claim != claims.end())
            verified = verified.value_or(true) && (*claim == true || *claim == "true");
    }
    return verified;
}

Result<BearerClaims> checked_claims(const nlohmann::json& header, std::string_view payload,
                                    const BearerPolicy& policy) {
    const auto claims = decode_json_object(payload);
    if (!claims) return unauthenticated("the token's payload is not a JSON object of at most 16 levels");
    if (!policy.issuer.empty() && text_member(*claims, "iss") != policy.issuer)
        return unauthenticated("the token's issuer ('iss') is not the server's jwt-issuer");
    const std::vector<std::string> audiences = texts_of_claim(*claims, policy.audience_claim);
    if (!policy.audiences.empty() && std::ranges::find_first_of(audiences, policy.audiences) == audiences.end())
        return unauthenticated("the token's audience ('" + policy.audience_claim +
                               "') does not include the server's jwt-audience");
    const auto expires = time_member(*claims, "exp");
    if (!expires) return unauthenticated("the token has no valid expiry ('exp')");
    const auto not_before = time_member(*claims, "nbf");
    if (!not_before && claims->contains("nbf")) return unauthenticated("the token's 'nbf' is not a time");
    const TokenUse use = use_of(header, *claims);
    if (use == TokenUse::kOther || (use == TokenUse::kIdentity && policy.refuses_id_tokens))
        return unauthenticated("the token is an ID, refresh or logout token; send an access token");
    const std::string_view subject = text_member(*claims, policy.user_claim.c_str());
    if (subject.empty() || subject.size() > 255)
        return unauthenticated("the token has no subject ('" + policy.user_claim + "') of 1 to 255 bytes");
    // Many providers let people enter any address, and some copy it into other claims. Only "sub" is their own choice.
    if (policy.user_claim != "sub" && subject == text_member(*claims, "email") &&
        !is_email_verified(*claims).value_or(policy.user_claim != "email"))
        return unauthenticated("the token's 'email' is not verified: 'email_verified' or 'xms_edov' must be true");
    BearerClaims checked{policy.name_prefix + std::string{subject}, not_before.value_or(WallTime{}), *expires,
                         use == TokenUse::kIdentity};
    if (!policy.roles_claim.empty()) checked.roles = texts_of_claim(*claims, policy.roles_claim);
    for (std::string& role : checked.roles) role.insert(0, policy.name_prefix);
    return checked;
}

}  // namespace

struct BearerKeys::Key {
    std::shared_ptr<EVP_PKEY> key;
    KeyKind kind;
    std::string id;         // may be empty
    std::string algorithm;  // empty allows every algorithm of this kind of key
};

namespace {

using KeyList = std::vector<std::shared_ptr<const BearerKeys::Key>>;

Result<void> add_key(KeyList& keys, PublicKey key, std::string_view id, std::string_view algorithm) {
    if (!key) return malformed("this is not a valid public key");
    MR_TRY(const KeyKind kind, kind_of(key.get()));
    if (!algorithm.empty() && find_algorithm(algorithm)->kind != kind)
        return malformed("the key's 'alg' does not fit its type");
    keys.push_back(std::make_shared<const BearerKeys::Key>(
        BearerKeys::Key{std::move(key), kind, std::string{id}, std::string{algorithm}}));
    return ok();
}

Error private_key_error(const std::string& place) {
    return malformed(place + " is a private key; give the server only the public key");
}

Result<KeyList> parse_key_set(std::string_view text) {
    const auto set = parse_json_object(text);
    if (!set) return malformed("the file is not valid JSON");
    const auto members = set->find("keys");
    if (members == set->end() && set->contains("jwks_uri"))
        return malformed("this is the provider's discovery document; the keys are at its 'jwks_uri'");
    if (members == set->end() || !members->is_array()) return malformed("the JSON object has no array 'keys'");
    KeyList keys;
    Error unusable = malformed("the file has no RSA, EC or Ed25519 key for signatures");
    std::size_t number = 0;
    for (const nlohmann::json& jwk : *members) {
        const std::string place = "key " + std::to_string(++number);
        if (jwk.contains("d")) return private_key_error(place);
        if (!is_for_signatures(jwk)) continue;
        auto added = add_key(keys, key_from_jwk(jwk), text_member(jwk, "kid"), text_member(jwk, "alg"));
        // RFC 7517 says to skip such a key. A provider may publish a weak old one beside those that it signs with.
        if (!added) unusable = std::move(added).error().while_doing(place);
    }
    // An empty array is how an operator withdraws all keys.
    if (keys.empty() && number > 0) return unusable;
    return keys;
}

Result<KeyList> parse_pem_keys(std::string_view text) {
    const Owned<BIO, BIO_free> input{BIO_new_mem_buf(unsigned_bytes(text), static_cast<int>(text.size()))};
    MR_CHECK(input != nullptr);
    KeyList keys;
    for (;;) {
        const std::string place = "PEM block " + std::to_string(keys.size() + 1);
        char* name = nullptr;
        char* header = nullptr;
        unsigned char* der = nullptr;
        long length = 0;
        if (PEM_read_bio(input.get(), &name, &header, &der, &length) != 1) {
            if (ERR_GET_REASON(ERR_peek_last_error()) != PEM_R_NO_START_LINE) return malformed(place + " is damaged");
            if (keys.empty()) return malformed("the file holds neither a JSON Web Key Set nor a PEM public key");
            return keys;
        }
        const std::string label = name;
        PublicKey key = key_from_pem_block(label, der, length);
        OPENSSL_free(name);
        OPENSSL_free(header);
        OPENSSL_free(der);
        if (label.ends_with("PRIVATE KEY")) return private_key_error(place);
        if (auto added = add_key(keys, std::move(key), "", ""); !added)
            return std::move(added).error().while_doing(place);
    }
}

}  // namespace

Result<void> BearerClaims::check_time(WallTime now) const {
    if (now >= expires) return unauthenticated("the token has expired");
    if (now + kNotBeforeLeeway < not_before) return unauthenticated("the token is not valid yet; check the clocks");
    return ok();
}

std::string claimed_issuer(std::string_view token) {
    const auto parts = split_jwt(token);
    if (!parts) return {};
    const auto claims = decode_json_object(parts->payload);
    return claims ? std::string{text_member(*claims, "iss")} : "";
}

Result<BearerKeys> BearerKeys::parse(std::string_view text) {
    if (text.size() > kMaxKeyFileBytes) return malformed("the file is larger than 1 MiB");
    const ErrorQueueCleaner cleaner;
    text = trimmed(without_byte_order_mark(text));
    BearerKeys parsed;
    MR_TRY(parsed.keys_, text.starts_with('{') ? parse_key_set(text) : parse_pem_keys(text));
    if (parsed.size() > kMaxBearerKeys) return malformed("the file has more than 64 keys");
    return parsed;
}

bool BearerKeys::may_lack_key_of(std::string_view token) const {
    const auto parts = split_jwt(token);
    if (!parts) return false;
    const auto header = decode_json_object(parts->header);
    if (!header || find_algorithm(text_member(*header, "alg")) == nullptr) return false;
    const std::string_view id = text_member(*header, "kid");
    return std::ranges::none_of(keys_,
                                [id](const auto& key) { return id.empty() || key->id.empty() || key->id == id; });
}

Result<BearerClaims> BearerKeys::verify(std::string_view token, const BearerPolicy& policy) const {
    MR_TRY(const JwtParts parts, split_jwt(token));
    const auto header = decode_json_object(parts.header);
    if (!header) return unauthenticated("the token is not a signed JWT");
    if (header->contains("crit")) return unauthenticated("the token demands an extension ('crit')");
    const Algorithm* algorithm = find_algorithm(text_member(*header, "alg"));
    if (algorithm == nullptr)
        return unauthenticated("the token's algorithm is none of RS, PS or ES with 256, 384 or 512, and EdDSA");

    const ErrorQueueCleaner cleaner;
    const std::string_view id = text_member(*header, "kid");
    bool tried = false;
    for (const auto& key : keys_) {
        if (key->kind != algorithm->kind || (!key->algorithm.empty() && key->algorithm != algorithm->name)) continue;
        if (!id.empty() && !key->id.empty() && id != key->id) continue;
        if (signature_is_right(key->key.get(), *algorithm, parts))
            return checked_claims(*header, parts.payload, policy);
        tried = true;
    }
    return unauthenticated(tried ? "the token's signature is wrong"
                                 : "the server has no key with the token's key id and algorithm");
}

}  // namespace millrace::auth
