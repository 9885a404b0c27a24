// SPDX-License-Identifier: Apache-2.0
//
// Bearer tokens: JWTs that an identity provider signs, verified with its public keys (docs/formats/secrets.md#tokens).
// Values; any thread.
#pragma once

#include <cstddef>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "common/base/result.h"
#include "common/runtime/clock.h"

namespace millrace::auth {

// The claims that a token must have. An empty field accepts any value.
struct BearerPolicy {
    std::string issuer;
    std::vector<std::string> audiences;  // a token must name one of them
    std::string user_claim = "sub";
    // A provider issues ID tokens to a login client, not for calls to other services.
    bool refuses_id_tokens = false;
    std::string audience_claim = "aud";
    std::string roles_claim{};  // its name, or a path such as "realm_access.roles"; empty: tokens have no roles
    std::string name_prefix{};  // goes before the subject and each role, and keeps the providers' names apart
};

struct BearerClaims {
    std::string subject;  // the value of BearerPolicy::user_claim
    WallTime not_before;
    WallTime expires;
    bool is_id_token = false;
    std::vector<std::string> roles{};  // sorted, each once

    // Errors: kUnauthenticated if the token has expired or is not valid yet.
    Result<void> check_time(WallTime now) const;
};

// The claim 'iss', or "". It is unverified, so it may only choose the keys to verify the token with.
std::string claimed_issuer(std::string_view token);

class BearerKeys {
public:
    // Parses a JSON Web Key Set, or PEM public keys and certificates. Errors: kInvalidArgument.
    static Result<BearerKeys> parse(std::string_view text);

    // Checks everything but the time. Errors: kUnauthenticated; its detail never shows a part of the token.
    Result<BearerClaims> verify(std::string_view token, const BearerPolicy& policy) const;

    // Whether the token is well-formed, but its key may be newer than these keys.
    bool may_lack_key_of(std::string_view token) const;

    std::size_t size() const { return keys_.size(); }

    struct Key;

private:
    std::vector<std::shared_ptr<const Key>> keys_;
};

}  // namespace millrace::auth
