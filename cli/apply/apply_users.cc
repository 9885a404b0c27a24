// SPDX-License-Identifier: Apache-2.0
//
// Plans the changes of users.
#include <algorithm>

#include <nlohmann/json.hpp>

#include "cli/apply/apply_plan.h"
#include "cli/commands/user_command_io.h"

namespace millrace::cli {
namespace {

void note_lost_protections(const auth::User& now, const auth::User& wanted, ApplyPlan& plan) {
    const auto note = [&](const std::string& what) { plan.losses.push_back("user " + now.name + " " + what); };
    for (const auth::Rule& rule : now.own_rules()) {
        if (rule.permission == Permission::kNone && std::ranges::count(wanted.rules, rule) == 0)
            note("loses the denial " + rule.to_string());
    }
    for (const auth::Acl& acl : now.acls)
        if (acl.denies && std::ranges::count(wanted.acls, acl) == 0) note("loses the denial " + acl.to_string());
    if (now.logins && (!wanted.logins || !std::ranges::includes(*now.logins, *wanted.logins)))
        note("may log in with more methods");
    if (wanted.is_administrator() && !now.is_administrator()) note("becomes an administrator");
}

// A later run must not undo a rotation, so another password stays.
Result<void> compare_password(const auth::User& now, const std::string& password, ApplyPlan& plan) {
    const records::UsersChange same = server::put_user(&now, now, {.password = password});
    const Result<std::string> checked = plan.check([&](Review&) { return change_server_users(plan.client, same); });
    if (checked) return ok();
    if (!checked.error().is(ErrorCode::kAlreadyExists)) return checked.error();
    plan.keep("user " + now.name, "its password differs from the file's; 'millrace user passwd' changes it");
    return ok();
}

Result<void> plan_user(const UserSetup& setup, const server::UserListing& listing, ApplyPlan& plan) {
    const std::shared_ptr<const auth::User> now = listing.users.find(setup.name);
    MR_TRY(const auth::User wanted, server::user_of_keys(setup.name, setup.keys, now.get()));
    std::string changed = now ? differences(server::keys_of(*now), server::keys_of(wanted)) : "";
    auth::PasswordChange password;
    if (!setup.password_file.empty() && !(now && now->has_password())) {
        password = {.kind = auth::PasswordChange::Kind::kSet, .scram = setup.scram};
        MR_TRY(password.password, read_new_password(setup.password_file));
        changed += changed.empty() ? "a password" : ", a password";
    } else if (!setup.password_file.empty() && !listing.in_file.contains(now->name)) {
        MR_TRY(const std::string given, read_new_password(setup.password_file));
        MR_TRY_VOID(compare_password(*now, given, plan));
    }
    if (now && changed.empty()) return ok();
    if (now) note_lost_protections(*now, wanted, plan);
    plan.changes.push_back({now ? "update user " + wanted.name + ": " + changed : "create user " + wanted.name});
    return plan.add_step([&client = plan.client, change = server::put_user(now.get(), wanted, password)](Review&) {
        return change_server_users(client, change);
    });
}

}  // namespace

Result<void> plan_users(const std::vector<UserSetup>& users, ApplyPlan& plan) {
    if (users.empty()) return ok();
    MR_TRY(const server::UserListing listing, list_server_users(plan.client));
    for (const UserSetup& user : users) MR_TRY_VOID(at_place(user.place, plan_user(user, listing, plan)));
    return ok();
}

}  // namespace millrace::cli
