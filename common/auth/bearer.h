// SPDX-License-Identifier: Apache-2.0
//
// Bearer tokens: JWTs that an identity provider signs, verified with its public keys (docs/formats/tokens.md).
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
    std::string audience;
    std::string user_claim = "sub";
    // A provider issues ID tokens to a login client, not for calls to other services.
    bool refuses_id_tokens = false;
};

struct BearerClaims {
    std::string subject;  // the value of BearerPolicy::user_claim
    WallTime not_before;
    WallTime expires;
    bool is_id_token = false;

    // Errors: kUnauthenticated if the token has expired or is not valid yet.
    Result<void> check_time(WallTime now) const;
};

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
