// SPDX-License-Identifier: Apache-2.0
#include "server/frontend/users.h"

#include <algorithm>

#include <nlohmann/json.hpp>

#include "client/control/call_into.h"
#include "common/auth/roles.h"
#include "common/auth/text.h"
#include "common/base/error_reasons.h"
#include "proto/records/overview.pb.h"

namespace millrace::server {
namespace {

Result<void> add_user_value(auth::User& user, const std::string& key, const std::string& value) {
    if (key == "login") {
        MR_TRY(const auth::LoginMethod method, auth::parse_login_method(value));
        user.logins->insert(method);
    } else if (key == "acls") {
        MR_TRY(user.acls.emplace_back(), auth::Acl::parse(value));
    } else if (key == "rules") {
        MR_TRY(user.rules.emplace_back(), auth::Rule::parse(value));
        return auth::check_can_match(user.rules.back());
    } else if (key != "admin" || value != "false") {
        if (key == "admin" && value != "true") return auth::malformed("write true or false");
        MR_TRY(const std::vector<auth::Role> roles, auth::roles_of(key, value));
        for (const auth::Role& role : roles) {
            MR_TRY_VOID(auth::check_can_match(role.main));
            auth::grant(user.rules, role);
        }
    }
    return ok();
}

}  // namespace

std::string UserListing::home_of(const std::string& name) const {
    return !stored.contains(name) ? "file" : in_file.contains(name) ? "both" : "stored";
}

Task<Result<UserListing>> list_users(client::ControllerClient& controller, std::string name) {
    UserListing listing;
    records::UsersRequest request;
    request.set_name(std::move(name));
    do {
        MR_CO_TRY(listing.state, co_await client::ask(controller, proto::kListUsersMethod, request));
        for (const records::UserList::User& one : listing.state.users()) {
            MR_CO_TRY(auth::User user, auth::parse_user_line(one.line()));
            if (one.rounds() > 0) user.password = {one.rounds(), "", "hidden"};
            if (one.has_old_password()) user.old_password.emplace();
            if (one.has_scram()) user.scram.push_back({user.password ? "hidden" : "", {}});
            if (one.in_file()) listing.in_file.insert(user.name);
            if (one.is_stored()) listing.stored.insert(user.name);
            request.set_after(user.name);
            listing.users.add(std::make_shared<const auth::User>(std::move(user)));
        }
    } while (listing.state.has_more());
    listing.state.clear_users();
    co_return listing;
}

Task<Result<void>> change_users(client::ControllerClient& controller, records::UsersChange change) {
    const auto done = co_await client::ask(controller, proto::kChangeUsersMethod, change, controller.for_workflow());
    if (done) co_return ok();
    if (!done.error().is(ErrorCode::kFailedPrecondition) || change.users_size() != 1 ||
        change.users(0).action() != records::UserChange::PUT)
        co_return done.error();
    // The reason does not travel, so look whether another change has come first.
    const std::string name = change.users(0).line().substr(0, change.users(0).line().find(':'));
    const Result<UserListing> now = co_await list_users(controller, name);
    const auto user = now ? now->users.find(name) : nullptr;
    if (!now || change.users(0).expected() == (user ? user->public_line() : "")) co_return done.error();
    co_return Error{done.error()}.because(ErrorReason::kChangedSincePreview);
}

records::UsersChange put_user(const auth::User* read, const auth::User& wanted, const auth::PasswordChange& password) {
    records::UsersChange change;
    records::UserChange& one = *change.add_users();
    one.set_line(wanted.public_line());
    if (read != nullptr) one.set_expected(read->public_line());
    one.set_password_change(static_cast<records::UserChange::Password>(password.kind));
    one.set_password(password.password);
    one.set_scram(password.scram);
    return change;
}

records::UsersChange remove_user(const std::string& name) {
    records::UsersChange change;
    change.add_users()->set_action(records::UserChange::REMOVE);
    change.mutable_users(0)->set_line(name + "::");
    return change;
}

Result<auth::User> user_of_keys(const std::string& name, const UserKeys& keys, const auth::User* now) {
    auth::User user{auth::spelled_login_name(name), std::nullopt, {}};
    MR_TRY_VOID(auth::check_login_name(user.name));
    if (keys.contains("login")) user.logins.emplace();
    if (now != nullptr && !keys.contains("acls")) user.acls = now->acls;
    for (const bool takes_rules : {true, false}) {
        for (const auto& [key, values] : keys) {
            for (std::size_t i = 0; i < values.size() && (key == "rules") == takes_rules; ++i) {
                if (Result<void> added = add_user_value(user, key, values[i]); !added)
                    return std::move(added).error().while_doing(key + " '" + values[i].substr(0, 200) + "'");
            }
        }
    }
    return user;
}

nlohmann::ordered_json keys_of(const auth::User& user) {
    auto keys = nlohmann::ordered_json::object();
    for (const auth::Rule& rule : user.own_rules()) keys["rules"].push_back(rule.to_string());
    if (user.logins) keys["login"] = auth::login_method_names(*user.logins);
    for (const auth::Acl& acl : user.acls) keys["acls"].push_back(acl.to_string());
    return keys;
}

}  // namespace millrace::server
