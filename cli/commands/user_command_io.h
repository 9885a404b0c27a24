// SPDX-License-Identifier: Apache-2.0
//
// The input and output of `millrace user`: the users file and new passwords. Thread rule: one thread.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "common/auth/users.h"
#include "common/base/result.h"

namespace millrace::cli {

struct UsersFile {
    std::string text;
    auth::Users users;
};

// With `may_be_absent`, a missing file counts as empty. Errors name the file, and the line if there is one.
Result<UsersFile> read_users_file(const std::string& path, bool may_be_absent);

// Replaces the file with the text that `change` returns, while other editors wait. The file keeps its owner and mode.
// A new file gets the mode 0600, and root gives it to the directory's owner. Returns the users after the change.
Result<auth::Users> edit_users_file(const std::string& path, bool may_be_absent,
                                    const std::function<Result<std::string>(const UsersFile&)>& change);

// Returns the first line of the file, or else of stdin. On a terminal, asks twice without echo.
Result<std::string> read_new_password(const std::optional<std::string>& file);

}  // namespace millrace::cli
