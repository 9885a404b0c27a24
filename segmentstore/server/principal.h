// SPDX-License-Identifier: Apache-2.0
//
// The identity behind a request's delegation token.
// Thread rule: any thread; implementations are immutable.
#pragma once

#include <memory>
#include <optional>
#include <string_view>

#include "common/base/result.h"
#include "common/model/permission.h"
#include "common/runtime/clock.h"

namespace millrace::segmentstore {

class Principal {
public:
    virtual ~Principal() = default;
    virtual bool may(Permission permission, std::string_view segment) const = 0;
    // When the permissions expire. Empty if they never do.
    virtual std::optional<WallTime> expires() const = 0;
};

class TokenVerifier {
public:
    virtual ~TokenVerifier() = default;
    // Returns the token's principal, even if it has expired. A client without a token sends an empty one.
    // Errors: kUnauthenticated; its detail never shows the token.
    virtual Result<std::shared_ptr<const Principal>> verify(std::string_view token) const = 0;
};

// The verifier for a server without security: every token grants every permission.
const TokenVerifier& accept_everybody();

}  // namespace millrace::segmentstore
