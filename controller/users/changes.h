// SPDX-License-Identifier: Apache-2.0
//
// The rules for changing a stored user. Pure functions; any thread.
#pragma once

#include <optional>
#include <string>

#include "common/auth/users.h"
#include "proto/records/users.pb.h"

namespace millrace::controller::users {

// A records::UserChange that has been parsed and checked. The message outlives it.
struct Edit {
    const records::UserChange& asked;
    auth::User user;
    auth::PasswordChange password;  // without its hash

    // Errors: kInvalidArgument, kTooLarge. They show no secret.
    static Result<Edit> parse(const records::UserChange& asked);
    bool has_secret() const { return password.sets() || user.has_password(); }
    // Returns the user after the change, or nothing if it goes. `now` may be null.
    // Errors: kNotFound, kFailedPrecondition; ErrorReason::kChangedSincePreview if the caller has read another line.
    Result<std::optional<auth::User>> apply(const auth::User* now) const;
    // For the audit log.
    std::string describe() const;
};

}  // namespace millrace::controller::users
