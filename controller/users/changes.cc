// SPDX-License-Identifier: Apache-2.0
#include "controller/users/changes.h"

#include <algorithm>

#include "common/auth/text.h"
#include "common/base/error_reasons.h"
#include "common/base/text.h"

namespace millrace::controller::users {
namespace {

using Asked = records::UserChange;
using MaybeUser = std::optional<auth::User>;

bool is_role(const auth::User& user) { return user.logins && user.logins->contains(auth::LoginMethod::kRole); }

// In Kafka each mechanism has a password of its own, and there is no other. So a password that was set before goes on
// only through the SCRAM keys that this change leaves.
Result<void> change_scram(auth::User& user, const Edit& edit) {
    std::vector<auth::ScramKeys> kept;
    for (const auto& [hash, bits] : {std::pair{auth::ScramHash::kSha256, 256}, {auth::ScramHash::kSha512, 512}}) {
        const auto present = std::ranges::find_if(user.scram, [&](const auth::ScramKeys& keys) {
            return keys.has(hash) && (keys.tag.empty() || keys.belongs_to(user.password));
        });
        const bool drops = std::ranges::count(edit.asked.dropped_scram(), bits) > 0;
        if (drops && present == user.scram.end())
            return Error{ErrorCode::kNotFound, "user " + user.name + " has no such credential"};
        if (const auth::ScramKeys* const given = edit.user.scram_for(hash))
            kept.push_back(given->part(hash));
        else if (!drops && present != user.scram.end())
            kept.push_back(present->part(hash));
    }
    user.password = user.old_password = std::nullopt;
    user.scram = std::move(kept);
    return ok();
}

Result<MaybeUser> change_as_kafka(const auth::User* now, const Edit& edit) {
    auth::User user = now != nullptr ? *now : auth::User{edit.user.name, std::nullopt, {}, edit.user.logins};
    if (is_role(user) != is_role(edit.user)) {
        return Error{ErrorCode::kFailedPrecondition,
                     "the principal of " + user.name + " is " + (is_role(user) ? "Group:" : "User:") + user.name};
    }
    std::erase_if(user.acls, [&](const auth::Acl& acl) {
        return std::ranges::count(edit.asked.dropped_acls(), acl.to_string()) > 0;
    });
    for (const auth::Acl& acl : edit.user.acls)
        if (std::ranges::count(user.acls, acl) == 0) user.acls.push_back(acl);
    if (!edit.user.scram.empty() || !edit.asked.dropped_scram().empty()) MR_TRY_VOID(change_scram(user, edit));
    const bool is_bare =
        user.acls.empty() && !user.has_password() && user.own_rules().empty() && user.logins == edit.user.logins;
    return is_bare ? MaybeUser{} : MaybeUser{std::move(user)};
}

}  // namespace

Result<Edit> Edit::parse(const Asked& asked) {
    if (!Asked::Action_IsValid(asked.action()) || !Asked::Password_IsValid(asked.password_change()))
        return auth::malformed("this server does not know that change of a user");
    MR_TRY(auth::User user, auth::parse_user_line(asked.line()));
    const auth::PasswordChange password{static_cast<auth::PasswordChange::Kind>(asked.password_change()),
                                        asked.password(), asked.scram()};
    if (password.sets()) MR_TRY_VOID(auth::check_new_password(password.password));
    if (password.sets() && user.name.find("%3A") != std::string::npos)
        return auth::malformed("a user whose name has a ':' cannot have a password");
    // Every failed login costs as much as the slowest user's.
    const auto is_slow = [](const auto& hash) { return hash && hash->rounds > auth::kDefaultHashRounds; };
    if (is_slow(user.password) || is_slow(user.old_password) || (!user.password && user.rounds() > 2 * 16'384))
        return auth::malformed("the hash of user " + user.name + " has too many rounds; set the password again");
    if (is_role(user) && std::ranges::any_of(user.acls, &auth::Acl::denies))
        return auth::malformed("the denial of a role would not beat a user's other grants; deny each user instead");
    return Edit{asked, std::move(user), password};
}

Result<MaybeUser> Edit::apply(const auth::User* now) const {
    if (asked.action() == Asked::KAFKA) return change_as_kafka(now, *this);
    if (asked.action() == Asked::IMPORT) return MaybeUser{now != nullptr ? *now : user};
    if (asked.action() == Asked::REMOVE) {
        if (now == nullptr) return Error{ErrorCode::kNotFound, "the server has no user " + user.name};
        return MaybeUser{};
    }
    if (asked.expected() != (now != nullptr ? now->public_line() : "")) {
        return Error{ErrorCode::kFailedPrecondition, "user " + user.name + " has just changed; try again"}.because(
            ErrorReason::kChangedSincePreview);
    }
    auth::User next = now != nullptr ? *now : auth::User{user.name, std::nullopt, {}};
    next.rules = user.rules;
    next.logins = user.logins;
    next.acls = user.acls;
    MR_TRY_VOID(next.change_password(password));
    return MaybeUser{std::move(next)};
}

std::string Edit::describe() const {
    std::string text = lower_case(Asked::Action_Name(asked.action())) + " " + user.public_line();
    for (const std::string& acl : asked.dropped_acls()) text += " without " + acl;
    const bool changes_password =
        has_secret() || asked.password_change() != Asked::KEEP || !asked.dropped_scram().empty();
    if (asked.password_change() == Asked::DROP_OLD) return text + " old password dropped";
    return changes_password ? text + " password changed" : text;
}

}  // namespace millrace::controller::users
