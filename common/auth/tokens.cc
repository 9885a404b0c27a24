// SPDX-License-Identifier: Apache-2.0
#include "common/auth/tokens.h"

#include <algorithm>
#include <map>

#include "common/auth/crypto.h"
#include "common/auth/jwt.h"
#include "common/auth/rules.h"
#include "common/auth/text.h"
#include "common/base/lines.h"
#include "common/base/percent.h"
#include "common/base/text.h"
#include "common/model/segment_name.h"

namespace millrace::auth {
namespace {

constexpr std::size_t kMinTokenKeyBytes = 64;  // RFC 7518 demands the size of the hash
constexpr std::size_t kMaxTokenKeys = 16;
constexpr std::chrono::seconds kNodeTokenLife{600};
constexpr std::chrono::seconds kNodeTokenRenewal{60};

constexpr std::string_view kDelegationAudience = "segmentstore";
constexpr std::string_view kNodeAudience = "millrace-node";
constexpr std::string_view kEverythingClaim = "prn::*";

bool is_plain_character(char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '.' || c == '_' ||
           c == '-';
}

bool is_plain_name(std::string_view name, std::string_view scope = {}) {
    const auto is_allowed = [scope](char c) { return is_plain_character(c) || (c == '#' && scope == kRegistryScope); };
    // A table's name with "_kvtable" may be longer than any stream's name.
    return !name.empty() && name.size() <= kMaxInternalNameBytes + 8 && std::ranges::all_of(name, is_allowed);
}

// Pravega's clients decode the payload with the standard base64 alphabet, and search it for "exp". Percent-encoding
// keeps out quotes, and also the bytes that would be encoded as '-' or '_'.
std::string percent_encoded(std::string_view name) {
    std::string text;
    for (const char c : name) {
        if (is_plain_character(c) || c == '@')
            text += c;
        else
            text += "%" + encode_hex({&c, 1});
    }
    return text;
}

std::string whole_seconds(WallTime time) {
    return std::to_string(std::chrono::floor<std::chrono::seconds>(time).time_since_epoch().count());
}

// No name or value in `claims` needs escaping.
std::string signed_token(const std::string& key, const std::map<std::string, std::string>& claims, WallTime issued,
                         WallTime expires) {
    std::string payload = "{\"exp\":" + whole_seconds(expires) + ",\"iat\":" + whole_seconds(issued);
    for (const auto& [name, value] : claims) payload += ",\"" + name + "\":\"" + value + "\"";
    const std::string text = encode_base64url(R"({"alg":"HS512"})") + "." + encode_base64url(payload + "}");
    return text + "." + encode_base64url(hmac_sha512(key, text));
}

Permission permission_of_word(std::string_view word) {
    using enum Permission;
    for (const Permission one : {kAppend, kRead, kReadAppend, kReadUpdate})
        if (word == permission_name(one)) return one;
    return kNone;
}

void add_basis(std::map<std::string, std::string>& claims, const Basis& basis) {
    const auto add = [&claims](const char* name, const std::string& word) {
        if (!word.empty()) claims[name].append(claims[name].empty() ? "" : " ").append(word);
    };
    add("login", std::string{login_method_name(basis.proof.method)});
    add("login", basis.proof.password);
    for (const std::string& role : basis.proof.roles) add("roles", percent_encoded(role));
    for (const auto& [resource, need] : basis.needs) {
        add("needs", percent_encoded(resource) + "," + std::string{permission_name(need.permission)} +
                         (need.spelling == Spelling::kEither ? ",either" : ""));
    }
    add("rules", basis.rules);
    if (basis.next_segment) add("next", std::to_string(basis.next_segment->value));
}

std::optional<Basis> basis_of_claims(const nlohmann::json& claims) {
    std::string_view login = text_member(claims, "login");
    const Result<LoginMethod> method = parse_login_method(take_until(login, ' '));
    if (!method) return std::nullopt;
    Basis basis{.proof = {*method, std::string{login}}, .rules = std::string{text_member(claims, "rules")}};
    for (const std::string_view role : split(text_member(claims, "roles"), " "))
        basis.proof.roles.push_back(percent_decoded(role));
    for (std::string_view rest : split(text_member(claims, "needs"), " ")) {
        Basis::Need& need = basis.needs[percent_decoded(take_until(rest, ','))];
        need.permission = permission_of_word(take_until(rest, ','));
        need.spelling = rest.empty() ? Spelling::kExact : Spelling::kEither;
    }
    if (const auto next = parse_number<std::int64_t>(text_member(claims, "next")))
        basis.next_segment = SegmentId{*next};
    return basis;
}

std::optional<Grant> grant_of_claim(std::string_view name, std::string_view value) {
    const Permission permission = permission_of_word(value);
    if (permission == Permission::kNone) return std::nullopt;
    if (name == kEverythingClaim) return Grant::everything(permission);

    constexpr std::string_view kScope = "prn::/scope:";
    constexpr std::string_view kStream = "stream:";
    if (!name.starts_with(kScope)) return std::nullopt;
    name.remove_prefix(kScope.size());
    const std::string_view scope = take_until(name, '/');
    if (!name.starts_with(kStream)) return std::nullopt;
    name.remove_prefix(kStream.size());
    if (!is_plain_name(scope) || !is_plain_name(name, scope)) return std::nullopt;
    return Grant{std::string{scope}, std::string{name}, permission};
}

}  // namespace

std::string digest_of_rules(const Rules& rules) {
    std::string text;
    for (const Rule& rule : rules) text += std::to_string(rule.role) + rule.to_string() + ";";
    return encode_hex(hmac_sha512("rules", text).substr(0, 8));
}

bool Basis::holds_for(const Rules& current) const {
    if (!rules.empty() && rules != digest_of_rules(current)) return false;
    return std::ranges::all_of(needs, [&current](const auto& one) {
        const auto& [resource, need] = one;
        // Only a controller can look up the topic's exact name.
        if (need.spelling == Spelling::kEither && depends_on_spelling(current, resource)) return false;
        return includes(permission_on(current, resource, need.spelling), need.permission);
    });
}

bool VerifiedToken::predates(Permission permission, std::string_view segment) const {
    if (!basis || !basis->next_segment) return false;
    take_until(segment, '/');
    if (take_until(segment, '/').ends_with("_kvtable")) return false;
    const auto number = parse_number<std::int32_t>(take_until(segment, '.'));
    if (!number || *number < basis->next_segment->number()) return false;
    if (!includes(Permission::kAppend, permission)) return true;
    // Pravega's Python writer panics if a successor refuses its token. So an append goes to any later epoch.
    take_until(segment, '.');
    return parse_number<std::int32_t>(take_until(segment, '#')).value_or(0) <= basis->next_segment->epoch().number();
}

bool VerifiedToken::may(Permission permission, std::string_view segment) const {
    const std::string_view scope = take_until(segment, '/');
    const std::string_view stream = take_until(segment, '/');
    const bool of_a_stream = !segment.empty() && segment.find('/') == std::string_view::npos;
    return std::ranges::any_of(grants, [&](const Grant& grant) {
        return includes(grant.permission, permission) &&
               (grant.covers_everything || (of_a_stream && grant.scope == scope && grant.stream == stream));
    });
}

std::string generate_token_key() { return encode_hex(secure_random_bytes(64)) + "\n"; }

TokenAuthority::TokenAuthority(const Clock& clock, std::chrono::seconds life)
    : clock_{clock}, life_{life}, keys_{std::make_shared<const Keys>()} {}

std::shared_ptr<const TokenAuthority::Keys> TokenAuthority::keys() const {
    const MutexLock lock{mutex_};
    return keys_;
}

Result<void> TokenAuthority::load_keys(std::string_view text) {
    Keys loaded;
    for (ContentLines lines{text}; lines.next();) {
        const std::string_view key = lines.content();
        if (!std::ranges::all_of(key, [](char c) { return c > ' ' && c <= '~'; }))
            return malformed(lines.place() + ": a key must consist of ASCII characters, without blanks");
        if (key.size() < kMinTokenKeyBytes)
            return malformed(lines.place() +
                             ": a key must have at least 64 characters; 'openssl rand -hex 64' makes one");
        if (loaded.size() == kMaxTokenKeys) return malformed(lines.place() + ": the file has more than 16 keys");
        loaded.emplace_back(key);
    }
    if (loaded.empty()) return malformed("the file has no key; 'openssl rand -hex 64' makes one");
    const MutexLock lock{mutex_};
    keys_ = std::make_shared<const Keys>(std::move(loaded));
    node_token_.clear();
    return ok();
}

Result<std::string> TokenAuthority::issue(std::string_view user, const std::vector<Grant>& grants,
                                          std::optional<WallTime> not_after, const std::optional<Basis>& basis) const {
    std::map<std::string, Permission> granted;
    for (const Grant& grant : grants) {
        if (grant.permission == Permission::kDescribe) continue;  // its claim would say READ
        if (!grant.covers_everything && !(is_plain_name(grant.scope) && is_plain_name(grant.stream, grant.scope)))
            return malformed("the name of a scope or stream must consist of letters, digits, '.', '-' and '_'");
        Permission& permission = granted[grant.covers_everything ? std::string{kEverythingClaim}
                                                                 : stream_resource(grant.scope, grant.stream)];
        permission = sum_of(permission, grant.permission);
    }
    std::map<std::string, std::string> claims{
        {"sub", "segmentstoreresource"}, {"aud", std::string{kDelegationAudience}}, {"user", percent_encoded(user)}};
    for (const auto& [resource, permission] : granted) claims[resource] = permission_name(permission);
    if (basis) add_basis(claims, *basis);

    const auto current = keys();
    if (current->empty()) return Error{ErrorCode::kFailedPrecondition, "the server has no key to sign tokens with"};
    const WallTime now = clock_.wall_now();
    const WallTime expires = std::min<WallTime>(now + life_, not_after.value_or(WallTime::max()));
    return signed_token(current->front(), claims, now, expires);
}

std::string TokenAuthority::node_token() const {
    const WallTime now = clock_.wall_now();
    const MutexLock lock{mutex_};
    if (keys_->empty()) return {};
    // The distance counts in both directions, because the clock may have been set back.
    if (node_token_.empty() || std::chrono::abs(now - node_token_issued_) >= kNodeTokenRenewal) {
        node_token_issued_ = std::chrono::floor<std::chrono::seconds>(now);
        node_token_ =
            signed_token(keys_->front(), {{"sub", "node"}, {"aud", std::string{kNodeAudience}}, {"*", "READ_UPDATE"}},
                         now, now + kNodeTokenLife);
    }
    return node_token_;
}

// The signed part of a token has no blank, so this is never a token's signature.
std::string TokenAuthority::decoy_for(std::string_view name) const {
    const auto current = keys();
    return hmac_sha512(current->empty() ? "" : current->front(), "decoy " + std::string{name}).substr(0, 32);
}

Result<VerifiedToken> TokenAuthority::verify(std::string_view token) const {
    MR_TRY(const JwtParts parts, split_jwt(token));
    // The signature comes first, so that the JSON parser never sees a stranger's bytes.
    const auto current = keys();
    const bool genuine = std::ranges::any_of(*current, [&parts](const std::string& key) {
        return equal_in_constant_time(hmac_sha512(key, parts.signed_text), parts.signature);
    });
    if (!genuine) return unauthenticated("the token's signature matches no key of this server");

    const auto header = decode_json_object(parts.header);
    const auto claims = decode_json_object(parts.payload);
    if (!header || !claims || text_member(*header, "alg") != "HS512")
        return unauthenticated("the token is not a JWT with the algorithm HS512");
    const auto issued = time_member(*claims, "iat");
    const auto expires = time_member(*claims, "exp");
    if (!issued || !expires) return unauthenticated("the token lacks the claim 'iat' or 'exp'");

    VerifiedToken verified;
    verified.issued = *issued;
    verified.expires = *expires;
    const std::string_view audience = text_member(*claims, "aud");
    if (audience == kNodeAudience && text_member(*claims, "*") == "READ_UPDATE") {
        verified.node = true;
        verified.grants.push_back(Grant::everything(Permission::kReadUpdate));
        return verified;
    }
    if (audience != kDelegationAudience) return unauthenticated("the token is not meant for a segment store");
    verified.user = percent_decoded(text_member(*claims, "user"));
    verified.basis = basis_of_claims(*claims);
    for (auto claim = claims->begin(); claim != claims->end(); ++claim) {
        if (!claim->is_string()) continue;
        if (auto grant = grant_of_claim(claim.key(), claim->get_ref<const std::string&>()))
            verified.grants.push_back(std::move(*grant));
    }
    return verified;
}

}  // namespace millrace::auth
