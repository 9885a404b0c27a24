// SPDX-License-Identifier: Apache-2.0
//
// Reads and changes a server's users, for the commands, `apply` and REST.
// Thread rule: the coroutines run on the client's executor.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include <nlohmann/json_fwd.hpp>

#include "client/control/controller_client.h"
#include "common/auth/users.h"
#include "proto/records/users.pb.h"

namespace millrace::server {

struct UserListing {
    // The server sends no secrets, so the hashes and keys here only show which of them a user has.
    auth::Users users;
    std::set<std::string> in_file{};
    std::set<std::string> stored{};
    records::UserList state{};  // without users

    // "file", "stored" or "both".
    std::string home_of(const std::string& name) const;
};

// Lists all users, or the one whose name a line spells like this.
Task<Result<UserListing>> list_users(client::ControllerClient& controller, std::string name = "");
// Returns when every node obeys the change.
Task<Result<void>> change_users(client::ControllerClient& controller, records::UsersChange change);

// Makes `wanted` of the user that the caller has read, which is null for a new one.
records::UsersChange put_user(const auth::User* read, const auth::User& wanted, const auth::PasswordChange& password);
records::UsersChange remove_user(const std::string& name);

// The keys are "rules", "login", "acls" and the grant options. The rules keep their order, and the grants add to them.
using UserKeys = std::map<std::string, std::vector<std::string>>;
// Without the key "acls", the user keeps those of `now`, which may be null. Errors: kInvalidArgument.
Result<auth::User> user_of_keys(const std::string& name, const UserKeys& keys, const auth::User* now);
// The reverse. It leaves out empty lists of rules and ACLs.
nlohmann::ordered_json keys_of(const auth::User& user);

}  // namespace millrace::server
