// SPDX-License-Identifier: Apache-2.0
//
// Plans the changes of users.
#include <nlohmann/json.hpp>

#include "cli/apply/apply_plan.h"
#include "cli/commands/user_command_io.h"

namespace millrace::cli {
namespace {

Result<void> plan_user(const UserSetup& setup, const auth::Users& users, ApplyPlan& plan) {
    const std::shared_ptr<const auth::User> now = users.find(setup.name);
    MR_TRY(const auth::User wanted, server::user_of_keys(setup.name, setup.keys, now.get()));
    std::string changed = now ? differences(server::keys_of(*now), server::keys_of(wanted)) : "";
    auth::PasswordChange password;
    // A later run must not undo a rotation.
    if (!setup.password_file.empty() && !(now && now->has_password())) {
        password = {.kind = auth::PasswordChange::Kind::kSet, .scram = setup.scram};
        MR_TRY(password.password, read_new_password(setup.password_file));
        changed += changed.empty() ? "a password" : ", a password";
    }
    if (now && changed.empty()) return ok();
    plan.changes.push_back({now ? "update user " + wanted.name + ": " + changed : "create user " + wanted.name});
    return plan.add_step([&client = plan.client, change = server::put_user(now.get(), wanted, password)](Review&) {
        return change_server_users(client, change);
    });
}

}  // namespace

Result<void> plan_users(const std::vector<UserSetup>& users, ApplyPlan& plan) {
    if (users.empty()) return ok();
    MR_TRY(const server::UserListing listing, list_server_users(plan.client));
    for (const UserSetup& user : users) MR_TRY_VOID(at_place(user.place, plan_user(user, listing.users, plan)));
    return ok();
}

}  // namespace millrace::cli
