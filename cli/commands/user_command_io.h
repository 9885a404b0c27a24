// SPDX-License-Identifier: Apache-2.0
//
// The input and output of `millrace user`: the users file, the server's users, and new passwords.
// Thread rule: one thread.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "common/auth/users.h"
#include "common/base/result.h"
#include "millrace/client.h"
#include "server/frontend/users.h"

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

Result<server::UserListing> list_server_users(Client& client);
Result<void> change_server_users(Client& client, const records::UsersChange& change);

// Where a command finds the users: at the server if there is a client, and otherwise in the file.
struct UsersPlace {
    std::unique_ptr<Client> client;
    std::string path;
    bool may_create = false;  // the file
};

struct UserEdit {
    enum class Kind : std::uint8_t { kAdd, kChange, kRemove };
    Kind kind = Kind::kChange;
    std::string name{};
    std::function<Result<void>(auth::User&)> change{};  // of rules and login methods; may be empty, and may run again
    auth::PasswordChange password{};                    // without its hash
};

Result<server::UserListing> read_users(const UsersPlace& place);
// Fails if the name is taken for kAdd, or else missing.
Result<void> check_edit(const UsersPlace& place, const auth::Users& users, const UserEdit& edit);
// Returns the users after the change.
Result<auth::Users> edit_user(const UsersPlace& place, UserEdit edit);

// Returns the first line of the file, or else of stdin. On a terminal, asks twice without echo.
Result<std::string> read_new_password(const std::optional<std::string>& file);

}  // namespace millrace::cli
