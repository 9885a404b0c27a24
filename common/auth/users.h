// SPDX-License-Identifier: Apache-2.0
//
// Users, and their lines in the users file and in the metadata (docs/formats/users.md).
// Values and pure functions; any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "common/auth/acl.h"
#include "common/auth/password.h"
#include "common/auth/rules.h"
#include "common/auth/scram.h"
#include "common/base/result.h"

namespace millrace::auth {

inline constexpr std::size_t kMaxUsersFileBytes = 16 << 20;
inline constexpr std::size_t kMaxUsers = 100'000;
inline constexpr std::size_t kMaxRulesPerUser = 1000;
inline constexpr std::size_t kMaxLoginNameBytes = 255;
inline constexpr std::size_t kUserBuckets = 64;

// The user that a server makes by itself.
inline constexpr std::string_view kFirstUser = "admin";

// A certificate is foreign unless the authority that Millrace made for this installation has signed it.
// With kRole, a line lends its rules to the bearer tokens that name it among their roles.
enum class LoginMethod : std::uint8_t { kPassword, kToken, kCertificate, kForeignCertificate, kRole };
using LoginMethods = std::set<LoginMethod>;

std::string_view login_method_name(LoginMethod method);
std::vector<std::string> login_method_names(const LoginMethods& methods);
// kInvalidArgument lists the names, and does not quote the text.
Result<LoginMethod> parse_login_method(std::string_view text);

struct PasswordChange {
    // kSetBeside keeps the present password as the old one. The numbers are those of records::UserChange.
    enum class Kind : std::uint8_t { kKeep, kSet, kSetBeside, kDropOld, kRemove };
    Kind kind = Kind::kKeep;
    std::string password{};
    bool scram = false;                  // a user who has SCRAM keys gets new ones anyway
    std::optional<PasswordHash> hash{};  // of `password`; it is slow, so compute it before you take a lock

    bool sets() const { return kind == Kind::kSet || kind == Kind::kSetBeside; }
};

struct User {
    std::string name;
    // Empty for a user who shows only bearer tokens or a certificate, or whose password Kafka's tools have set.
    std::optional<PasswordHash> password;
    Rules rules;                                 // the parser adds those that follow from `acls`
    std::optional<LoginMethods> logins{};        // unset if the file does not say
    std::optional<PasswordHash> old_password{};  // works beside `password` during a rotation
    // At most one for each password, all with the same salt. Without a password, at most one for each ScramHash.
    std::vector<ScramKeys> scram{};
    // A mistyped denial stands before a grant, which would then cover more than was meant. No login succeeds.
    bool is_locked = false;
    std::vector<Acl> acls{};

    // REQUIRES: a change that sets a password has its hash. Errors: kFailedPrecondition.
    Result<void> change_password(const PasswordChange& change);
    bool has_password() const { return password || !scram.empty(); }
    // Null if the user cannot log in with this hash.
    const ScramKeys* scram_for(ScramHash hash) const;
    // Without the rules that follow from ACLs.
    Rules own_rules() const;
    bool is_administrator() const;
    // Drops an old password without a new one, and the SCRAM keys of other passwords. Returns whether there were any.
    bool drop_stale_secrets();
    // The cost of refusing a wrong password.
    std::uint32_t rounds() const;
    bool may_log_in_with(LoginMethod method) const;
    // The methods that can succeed, so kPassword only if there is a password.
    LoginMethods usable_logins() const;
    // The user's line of the file, without a line end.
    std::string to_line() const;
    // The same without hashes and keys.
    std::string public_line() const;
};

// Checks that the name fits into a line of the file. kInvalidArgument says what is wrong, without the name.
Result<void> check_login_name(std::string_view name);

// A colon ends a name in the file, so the file spells the colons of a token's subject or a certificate's name as "%3A".
std::string spelled_login_name(std::string_view name);

// The part of the stored users that has this name, which is spelled as in a line.
std::size_t bucket_of_user(std::string_view name);
// Reads text with exactly one user. Errors: as Users::parse().
Result<User> parse_user_line(std::string_view line);

class Users {
public:
    using ByName = std::map<std::string, std::shared_ptr<const User>, std::less<>>;

    // Errors: kInvalidArgument or kTooLarge. The detail names the line, and never shows a hash.
    static Result<Users> parse(std::string_view text);

    // Returns false, and changes nothing, if the name is taken.
    bool add(std::shared_ptr<const User> user);
    std::string to_text() const;
    // Says why stored users are missing here, as long as they are. It continues the sentence of a refused login.
    const std::string& gap() const { return gap_; }
    void set_gap(std::string why) { gap_ = std::move(why); }

    // Returns null if there is no such user. The name may have colons.
    std::shared_ptr<const User> find(std::string_view name) const;
    const ByName& all() const { return users_; }
    // The rounds of the slowest user, or 0 if no user has a password.
    std::uint32_t most_rounds() const { return most_rounds_; }
    // Describes the first few entries that have no effect, such as rules in the syntax of Pravega 0.8.
    const std::vector<std::string>& warnings() const { return warnings_; }
    // Whether a user has this transactional id by a rule that names it, or a part of it.
    bool reserves(std::string_view id_resource) const;

private:
    ByName users_;
    std::vector<std::shared_ptr<const User>> with_ids_;  // those for which reserves() looks
    std::uint32_t most_rounds_ = 0;
    std::vector<std::string> warnings_;
    std::string gap_;
};

// These functions return the file's text with one change, and keep all other lines as they are. with_user() replaces
// the user's line, or appends one.
std::string with_user(std::string_view text, const User& user);
std::string without_users(std::string_view text, const std::function<bool(std::string_view name)>& goes);
inline std::string without_user(std::string_view text, std::string_view name) {
    return without_users(text, [name](std::string_view one) { return one == name; });
}

}  // namespace millrace::auth
