// SPDX-License-Identifier: Apache-2.0
//
// The identity behind a request's delegation token.
// Any thread.
#pragma once

#include <memory>
#include <string_view>

#include "common/base/result.h"
#include "common/model/permission.h"
#include "common/runtime/clock.h"

namespace millrace::segmentstore {

class Principal {
public:
    virtual ~Principal() = default;
    // Ignores the time.
    virtual bool may(Permission permission, std::string_view segment) const = 0;
    virtual WallTime expires() const = 0;
    // Whether the user, its password or its permission has gone. Once true, it stays so. Cheap enough for each append.
    virtual bool is_revoked() const { return false; }
    // Whether the segment may belong to a later stream than the token's.
    virtual bool predates(Permission, std::string_view /*segment*/) const { return false; }
    // Whether it may learn the totals of a container, which count the streams of other users too.
    virtual bool may_see_totals() const { return is_node(); }
    // Whether a server of the cluster has made the token for itself.
    virtual bool is_node() const = 0;
    // For the log.
    virtual std::string_view user() const = 0;
};

class TokenVerifier {
public:
    virtual ~TokenVerifier() = default;
    // Returns the token's principal, even if it has expired.
    // Errors: kUnauthenticated; its detail never shows the token.
    virtual Result<std::shared_ptr<const Principal>> verify(std::string_view token) const = 0;
};

}  // namespace millrace::segmentstore
