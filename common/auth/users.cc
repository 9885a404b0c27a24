// SPDX-License-Identifier: Apache-2.0
#include "common/auth/users.h"

#include <algorithm>
#include <array>
#include <utility>

#include "common/auth/text.h"
#include "common/base/crc32c.h"
#include "common/base/lines.h"
#include "common/base/text.h"

namespace millrace::auth {
namespace {

constexpr std::size_t kMaxWarnings = 10;
constexpr std::string_view kLoginEntry = "login";
constexpr std::string_view kOldPasswordEntry = "old-password";
constexpr std::string_view kScramEntry = "scram";
constexpr std::array<std::string_view, 2> kScramEntries{"scram-256", "scram-512"};  // by ScramHash
constexpr std::string_view kAclEntry = "acl";
constexpr std::array<std::string_view, 5> kLoginMethodNames{"password", "token", "certificate", "foreign-certificate",
                                                            "role"};

void add_warning(std::vector<std::string>& warnings, std::string text) {
    if (warnings.size() < kMaxWarnings) warnings.push_back(std::move(text));
}

// No entry has a '#' at its start or after a blank.
Result<std::string_view> without_comment(std::string_view entries) {
    for (std::size_t at = 0; (at = entries.find('#', at)) != entries.npos; ++at) {
        if (at > 0 && std::string_view{" \t;"}.find(entries[at - 1]) == entries.npos) continue;
        if (trimmed(entries.substr(at), " \t;").find(';') == entries.npos) return entries.substr(0, at);
        return malformed("it is unclear whether the comment ends at its ';'. Move the comment to a line of its own");
    }
    return entries;
}

// Pravega 0.13 skips the rules of its earlier versions, such as "shop/*,READ", so files in use still have them.
bool is_obsolete_grant(std::string_view text) {
    const std::string_view resource = trimmed(take_until(text, ','));
    return resource.find_first_of(":= \t") == resource.npos &&
           (trimmed(text) == "READ" || trimmed(text) == "READ_UPDATE");
}

// Reads an entry of the form NAME=VALUE. The errors quote nothing, because a damaged entry may hold a hash.
Result<void> read_named_entry(std::string_view value, User& user) {
    const bool has_value = value.find('=') != value.npos;
    const std::string name = has_value ? lower_case(trimmed(take_until(value, '='))) : "";
    value = trimmed(value);
    if (name == kLoginEntry) {
        if (user.logins) return malformed("a user may have one entry 'login='; join several methods with '+'");
        user.logins.emplace();
        for (const std::string_view word : split(value, "+, \t")) {
            MR_TRY(const LoginMethod method, parse_login_method(lower_case(word)));
            user.logins->insert(method);
        }
    } else if (name == kOldPasswordEntry) {
        if (user.old_password) return malformed("a user may have one entry 'old-password='");
        auto old = PasswordHash::parse(value);
        if (!old) return malformed("the entry 'old-password=' is not a password hash");
        user.old_password = std::move(*old);
    } else if (name == kScramEntry) {
        MR_TRY(ScramKeys keys, ScramKeys::parse(value));
        if (user.scram.size() == 2 || (!user.scram.empty() && user.scram.front().salt != keys.salt))
            return malformed("a user may have two entries 'scram=', with the same salt and rounds");
        user.scram.push_back(std::move(keys));
    } else if (name == kScramEntries[0] || name == kScramEntries[1]) {
        const ScramHash hash = name == kScramEntries[0] ? ScramHash::kSha256 : ScramHash::kSha512;
        if (user.scram_for(hash) != nullptr) return malformed("a user may have one such entry, and not with 'scram='");
        MR_TRY(user.scram.emplace_back(), ScramKeys::parse(value, hash));
    } else if (name == kAclEntry) {
        if (user.acls.size() == kMaxRulesPerUser) return malformed("a user must not have more than 1,000 ACLs");
        MR_TRY(user.acls.emplace_back(), Acl::parse(value));
    } else {
        return malformed("it is neither 'prn::RESOURCE,PERMISSION' nor one of 'login=', 'old-password=' and 'scram='");
    }
    return ok();
}

Result<User> parse_user(const ContentLines& line, std::vector<std::string>& warnings) {
    std::string_view rest = line.content();
    if (rest.find(':') == std::string_view::npos) return malformed("a line must have the form NAME:HASH:RULES");
    User user;
    user.name = take_until(rest, ':');
    MR_TRY_VOID(check_login_name(user.name));
    if (const std::string_view hash = trimmed(take_until(rest, ':')); !hash.empty()) {
        auto password = PasswordHash::parse(hash);
        if (!password) return malformed(password.error().detail() + ". If the name has a ':', write it as %3A");
        user.password = std::move(*password);
    }
    MR_TRY(rest, without_comment(rest));
    bool has_void_denial = false;
    for (std::size_t number = 1; !rest.empty(); ++number) {
        const std::string_view text = trimmed(take_until(rest, ';'));
        if (text.empty()) continue;
        const auto warn = [&](const std::string& what) {
            add_warning(warnings, line.place() + ": rule " + std::to_string(number) + what);
        };
        if (is_obsolete_grant(text) && !text.starts_with("prn")) {
            warn(" has no effect, because it lacks the form 'prn::RESOURCE,PERMISSION'");
            continue;
        }
        if (!text.starts_with("prn")) {
            if (auto read = read_named_entry(text, user); !read)
                return std::move(read).error().while_doing("entry " + std::to_string(number));
            continue;
        }
        auto rule = Rule::parse(text);
        if (!rule) return std::move(rule).error().while_doing("rule " + std::to_string(number));
        if (user.rules.size() == kMaxRulesPerUser)
            return Error{ErrorCode::kTooLarge, "a user must not have more than 1,000 rules"};
        if (has_void_denial && rule->permission != Permission::kNone && !std::exchange(user.is_locked, true))
            warn(" follows a denial that can match nothing, so the user cannot log in until you correct that");
        // Earlier versions of `millrace user` wrote such rules, so the file must load.
        if (const Result<void> matches = check_can_match(*rule); !matches) {
            warn(": " + matches.error().detail());
            has_void_denial = has_void_denial || rule->permission == Permission::kNone;
        }
        user.rules.push_back(std::move(*rule));
    }
    if (user.drop_stale_secrets())
        add_warning(warnings,
                    line.place() + ": 'scram=' or 'old-password=' has no effect, because its password is gone");
    add_acl_rules(user.acls, user.rules);
    return user;
}

std::string named_entry(std::string_view name, const std::string& value) {
    return std::string{name} + "=" + value + ";";
}

std::string public_entries(const User& user) {
    std::string text;
    for (const Rule& rule : user.own_rules()) text += rule.to_string() + ";";
    if (user.logins) text += named_entry(kLoginEntry, join(login_method_names(*user.logins), "+"));
    for (const Acl& acl : user.acls) text += named_entry(kAclEntry, acl.to_string());
    return text;
}

std::string secret_entries(const User& user) {
    std::string text = user.old_password ? named_entry(kOldPasswordEntry, user.old_password->to_string()) : "";
    for (const ScramKeys& keys : user.scram) {
        const std::string_view alone = kScramEntries[keys.has(ScramHash::kSha256) ? 0 : 1];
        text += named_entry(keys.tag.empty() ? alone : kScramEntry, keys.to_string());
    }
    return text;
}

// A name may begin with the bytes that mark a file as UTF-16, so its line must not become the first.
std::string never_utf16(std::string text) { return is_utf16(text) ? "\n" + text : text; }

// Puts `line` in place of the first line whose name fits, and drops the others. Returns nothing if there are none.
std::optional<std::string> with_line_replaced(std::string_view text, const std::function<bool(std::string_view)>& fits,
                                              std::string_view line) {
    std::optional<std::string> edited;
    std::size_t copied = 0;
    for (ContentLines lines{text}; lines.next();) {
        std::string_view content = lines.content();
        if (!fits(take_until(content, ':'))) continue;
        const auto begin = static_cast<std::size_t>(lines.whole().data() - text.data());
        if (edited)
            edited->append(text.substr(copied, begin - copied));
        else
            edited = std::string{text.substr(0, begin)}.append(line);
        copied = begin + lines.whole().size();
    }
    if (edited) edited->append(text.substr(copied));
    return edited;
}

}  // namespace

std::string_view login_method_name(LoginMethod method) {
    return kLoginMethodNames.at(static_cast<std::size_t>(method));
}

std::vector<std::string> login_method_names(const LoginMethods& methods) {
    std::vector<std::string> names;
    for (const LoginMethod method : methods) names.emplace_back(login_method_name(method));
    return names;
}

Result<LoginMethod> parse_login_method(std::string_view text) {
    for (std::size_t i = 0; i < kLoginMethodNames.size(); ++i)
        if (text == kLoginMethodNames[i]) return static_cast<LoginMethod>(i);
    return malformed("a login method is 'password', 'token', 'certificate', 'foreign-certificate' or 'role'");
}

bool User::drop_stale_secrets() {
    const bool is_alone = old_password && !password;
    if (is_alone) old_password.reset();
    const auto is_stale = [this](const ScramKeys& keys) {
        return keys.tag.empty() ? password.has_value() : !keys.belongs_to(password) && !keys.belongs_to(old_password);
    };
    return std::erase_if(scram, is_stale) > 0 || is_alone;
}

Result<void> User::change_password(const PasswordChange& change) {
    using enum PasswordChange::Kind;
    if (change.kind == kSetBeside && !password)
        return Error{ErrorCode::kFailedPrecondition, "user " + name + " has no password to keep"};
    if (change.kind == kSetBeside && old_password)
        return Error{ErrorCode::kFailedPrecondition,
                     "user " + name + " has two passwords already; end that rotation with --drop-old"};
    if (change.kind == kKeep) return ok();
    const bool uses_scram = change.scram || !scram.empty();
    old_password = change.kind == kSetBeside ? password : std::nullopt;
    if (change.kind != kDropOld) password = change.sets() ? change.hash : std::nullopt;
    if (change.kind == kRemove) scram.clear();
    drop_stale_secrets();
    if (!uses_scram || !change.sets()) return ok();
    // The server sends the salt before it knows which password the client has.
    const ScramSalt salt = scram.empty() ? ScramSalt::random() : scram.front().salt;
    scram.push_back(ScramKeys::of(change.password, change.hash.value(), salt));
    return ok();
}

const ScramKeys* User::scram_for(ScramHash hash) const {
    const auto found = std::ranges::find_if(scram, [hash](const ScramKeys& keys) { return keys.has(hash); });
    return found == scram.end() ? nullptr : &*found;
}

Rules User::own_rules() const {
    Rules own = rules;
    std::erase_if(own, [](const Rule& rule) { return rule.acl != AclOperation::kNone; });
    return own;
}

bool User::is_administrator() const {
    return permission_on(rules, root_resource()) == Permission::kReadUpdate && !usable_logins().empty();
}

std::uint32_t User::rounds() const {
    if (password) return password->rounds + (old_password ? old_password->rounds : 0);
    std::uint32_t sum = 0;
    for (const ScramKeys& keys : scram) sum += keys.salt.rounds;
    return sum;
}

bool User::may_log_in_with(LoginMethod method) const {
    if (is_locked) return false;
    if (logins) return logins->contains(method);
    if (method == LoginMethod::kRole) return false;
    // No operator chose this name, so a provider or another authority may have given it to a stranger.
    return name != kFirstUser || method == LoginMethod::kPassword || method == LoginMethod::kCertificate;
}

LoginMethods User::usable_logins() const {
    LoginMethods usable;
    for (std::size_t i = 0; i < kLoginMethodNames.size(); ++i)
        if (const auto method = static_cast<LoginMethod>(i); may_log_in_with(method)) usable.insert(method);
    if (!has_password()) usable.erase(LoginMethod::kPassword);
    return usable;
}

std::string User::to_line() const {
    return name + ":" + (password ? password->to_string() : "") + ":" + public_entries(*this) + secret_entries(*this);
}

std::string User::public_line() const { return name + "::" + public_entries(*this); }

std::size_t bucket_of_user(std::string_view name) { return crc32c(as_bytes(name)) % kUserBuckets; }

Result<User> parse_user_line(std::string_view line) {
    MR_TRY(const Users users, Users::parse(line));
    if (users.all().size() != 1) return malformed("the text must have the line of one user");
    return *users.all().begin()->second;
}

Result<void> check_login_name(std::string_view name) {
    if (name.empty() || name.size() > kMaxLoginNameBytes) return malformed("a user's name must have 1 to 255 bytes");
    if (std::ranges::any_of(name, [](char c) { return static_cast<unsigned char>(c) < ' ' || c == 0x7F || c == ':'; }))
        return malformed("a user's name must not contain ':' or a control character");
    if (name.front() == '#' || trimmed(name) != name || without_byte_order_mark(name) != name)
        return malformed("a user's name must not begin with '#', a blank or a byte order mark, or end with a blank");
    return ok();
}

std::string spelled_login_name(std::string_view name) {
    std::string spelled;
    for (const char c : name) spelled += c == ':' ? std::string_view{"%3A"} : std::string_view{&c, 1};
    return spelled;
}

Result<Users> Users::parse(std::string_view text) {
    if (text.size() > kMaxUsersFileBytes) return Error{ErrorCode::kTooLarge, "the file is larger than 16 MiB"};
    Users parsed;
    for (ContentLines lines{text}; lines.next();) {
        auto user = parse_user(lines, parsed.warnings_);
        if (!user) return std::move(user).error().while_doing(lines.place());
        const auto shared = std::make_shared<const User>(std::move(*user));
        if (!parsed.add(shared) && parsed.users_.at(shared->name)->to_line() != shared->to_line())
            return malformed(lines.place() + ": an earlier line has the same user; keep one of the two");
        if (parsed.users_.size() > kMaxUsers)
            return Error{ErrorCode::kTooLarge, lines.place() + ": the file has more than 100,000 users"};
    }
    return parsed;
}

bool Users::add(std::shared_ptr<const User> user) {
    if (!users_.try_emplace(user->name, user).second) return false;
    most_rounds_ = std::max(most_rounds_, user->rounds());
    if (std::ranges::any_of(user->rules, reserves_ids)) with_ids_.push_back(std::move(user));
    return true;
}

std::string Users::to_text() const {
    std::string text;
    for (const auto& [name, user] : users_) text += user->to_line() + "\n";
    return text;
}

bool Users::reserves(std::string_view id_resource) const {
    const auto names_it = [&](const Rule& rule) {
        return reserves_ids(rule) && stated_permission({rule}, id_resource);
    };
    return std::ranges::any_of(with_ids_, [&](const auto& user) {
        return permission_on(user->rules, id_resource) == Permission::kReadUpdate &&
               std::ranges::any_of(user->rules, names_it);
    });
}

std::shared_ptr<const User> Users::find(std::string_view name) const {
    const auto found = users_.find(spelled_login_name(name));
    return found == users_.end() ? nullptr : found->second;
}

std::string with_user(std::string_view text, const User& user) {
    const char* line_end = text.find("\r\n") == std::string_view::npos ? "\n" : "\r\n";
    const std::string line = user.to_line() + line_end;
    const auto is_same = [&user](std::string_view name) { return name == user.name; };
    if (auto edited = with_line_replaced(text, is_same, line)) return never_utf16(std::move(*edited));
    const bool ends_a_line = without_byte_order_mark(text).empty() || text.ends_with('\n');
    return never_utf16(std::string{text} + (ends_a_line ? "" : line_end) + line);
}

std::string without_users(std::string_view text, const std::function<bool(std::string_view name)>& goes) {
    std::string rest = never_utf16(with_line_replaced(text, goes, "").value_or(std::string{text}));
    // A running server refuses an empty file, and would keep the last user.
    return ContentLines{rest}.next() || rest.find('#') != std::string::npos ? rest : rest + "# no users\n";
}

}  // namespace millrace::auth
