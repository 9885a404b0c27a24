// SPDX-License-Identifier: Apache-2.0
//
// The routes that show and change users.
#include "common/auth/roles.h"
#include "common/base/error_reasons.h"
#include "server/frontend/review.h"
#include "server/frontend/users.h"
#include "server/rest/routes.h"

namespace millrace::server::rest {
namespace {

constexpr int kUserPutsMax = 20;

Result<std::string> user_in_path(const Call& call) {
    std::string name = auth::spelled_login_name(call.path.at("user"));
    MR_TRY_VOID(auth::check_login_name(name));
    return name;
}

Json user_json(const UserListing& listing, const auth::User& user) {
    Json json{{"user", user.name},
              {"kept", listing.home_of(user.name)},
              {"has_password", user.has_password()},
              {"rules", Json::array()}};
    json.update(keys_of(user));
    return json;
}

Result<void> add_user_key(UserKeys& keys, const std::string& key, const Body* values) {
    if (values == nullptr || values->is_null()) return ok();
    std::vector<std::string>& texts = keys[key];
    for (const Body& one : values->is_array() ? *values : Body::array({*values})) {
        if (!one.is_string() && key != "admin") return bad_input(key + " must be a list of strings");
        texts.push_back(plain_text_of(one));
    }
    return ok();
}

Result<UserKeys> user_keys_in(const Body& body) {
    UserKeys keys;
    for (const char* key : {"rules", "login", "acls"}) MR_TRY_VOID(add_user_key(keys, key, field_of(body, key)));
    const Body* const grants = field_of(body, "grant");
    if (grants == nullptr) return keys;
    std::string known;
    for (const auth::GrantOption& option : auth::grant_options()) known += std::string{option.name} + " ";
    MR_TRY_VOID(check_fields(*grants, "grant", known));
    for (const auto& one : grants->items()) MR_TRY_VOID(add_user_key(keys, one.key(), &one.value()));
    return keys;
}

Result<auth::PasswordChange> password_in(const Body& body) {
    auth::PasswordChange change;
    const Body* const scram = field_of(body, "scram");
    if (scram != nullptr && !scram->is_boolean()) return bad_input("scram must be true or false");
    change.scram = scram != nullptr && scram->get<bool>();
    if (field_of(body, "password") == nullptr && !change.scram) return change;
    change.kind = auth::PasswordChange::Kind::kSet;
    MR_TRY(change.password, text_in(body, "password"));
    return change;
}

}  // namespace

Answer search_users(Call& call) {
    MR_CO_TRY(const UserListing listing, co_await list_users(call.client.controller));
    Json users = Json::array();
    for (const auto& [name, user] : listing.users.all()) users.push_back(user_json(listing, *user));
    co_return json_reply({{"users", std::move(users)}, {"suspended", listing.state.is_suspended()}});
}

Answer get_user(Call& call) {
    MR_CO_TRY(const std::string name, user_in_path(call));
    MR_CO_TRY(const UserListing listing, co_await list_users(call.client.controller, name));
    if (const auto user = listing.users.find(name)) co_return json_reply(user_json(listing, *user));
    co_return Error{ErrorCode::kNotFound, "the server has no user " + name};
}

Answer set_user(Call& call) {
    MR_CO_TRY(const std::string name, user_in_path(call));
    MR_CO_TRY(const UserKeys keys, user_keys_in(call.body));
    MR_CO_TRY(const auth::PasswordChange password, password_in(call.body));
    for (int puts = 1;; ++puts) {
        MR_CO_TRY(const UserListing listing, co_await list_users(call.client.controller, name));
        const auto now = listing.users.find(name);
        MR_CO_TRY(const auth::User wanted, user_of_keys(name, keys, now.get()));
        const Result<void> put = co_await change_users(call.client.controller, put_user(now.get(), wanted, password));
        if (!put && put.error().is(ErrorReason::kChangedSincePreview) && puts < kUserPutsMax) continue;
        MR_CO_TRY_VOID(put);
        call.review->add((now ? "change user " : "add user ") + name, false);
        co_return no_content();
    }
}

Answer delete_user(Call& call) {
    MR_CO_TRY(const std::string name, user_in_path(call));
    MR_CO_TRY_VOID(co_await change_users(call.client.controller, remove_user(name)));
    call.review->add("remove user " + name);
    co_return no_content();
}

}  // namespace millrace::server::rest
