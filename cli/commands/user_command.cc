// SPDX-License-Identifier: Apache-2.0
#include "cli/commands/user_command.h"

#include <algorithm>
#include <map>

#include <CLI/CLI.hpp>
#include <nlohmann/json.hpp>

#include "cli/client_login.h"
#include "cli/client_profile.h"
#include "cli/commands/user_command_io.h"
#include "cli/render/text_table.h"
#include "cli/settings_options.h"
#include "common/auth/roles.h"
#include "common/base/text.h"
#include "server/frontend/json_text.h"
#include "server/os/machine.h"
#include "server/settings/users_file_settings.h"

namespace millrace::cli {
namespace {

struct UserArguments {
    server::UsersFileSettings files;
    UsersPlace place;
    std::optional<std::string> name;

    std::optional<std::string> password_file;
    bool generate = false;
    bool no_password = false;
    bool scram = false;
    bool keep_old = false;
    bool drop_old = false;
    std::vector<std::string> logins;

    std::map<std::string, std::vector<std::string>> grants;  // by option
    bool admin = false;
};
using UserAction = int (*)(const CommandLine&, const UserArguments&);

// An older file may have rules that can match nothing, and `revoke` must be able to name them.
Result<std::vector<auth::Role>> roles_of(const UserArguments& arguments, bool granting) {
    std::vector<auth::Role> roles;
    for (const auth::GrantOption& option : auth::grant_options()) {
        if (!arguments.grants.contains(option.name)) continue;
        for (const std::string& value : arguments.grants.at(option.name)) {
            const std::string given = "--" + std::string{option.name} + " '" + value + "'";
            const Result<std::vector<auth::Role>> more = auth::roles_of(option.name, value);
            if (!more) return Error{more.error()}.while_doing(given);
            for (const auth::Role& role : *more) {
                if (auto matches = auth::check_can_match(role.main); granting && !matches)
                    return std::move(matches).error().while_doing(given);
                roles.push_back(role);
            }
        }
    }
    if (arguments.admin) roles.push_back(auth::Role::administrator());
    return roles;
}

Result<std::optional<auth::LoginMethods>> logins_of(const UserArguments& arguments) {
    std::optional<auth::LoginMethods> methods;
    for (const std::string& name : arguments.logins) {
        Result<auth::LoginMethod> method = auth::parse_login_method(name);
        if (!method) return std::move(method).error().while_doing("--login '" + name + "'");
        (methods ? *methods : methods.emplace()).insert(*method);
    }
    return methods;
}

std::string logins_as_text(const auth::User& user) {
    const auth::LoginMethods usable = user.usable_logins();
    return usable.empty() ? "none" : join(auth::login_method_names(usable), ",");
}

Result<auth::PasswordChange> new_password_of(const CommandLine& line, const UserArguments& arguments) {
    using enum auth::PasswordChange::Kind;
    if (arguments.drop_old || arguments.no_password)
        return auth::PasswordChange{arguments.drop_old ? kDropOld : kRemove};
    MR_TRY(std::string password,
           arguments.generate ? auth::generate_password() : read_new_password(arguments.password_file));
    if (password.size() < 8) remark(line, "a password of fewer than 8 characters is easy to guess");
    return auth::PasswordChange{arguments.keep_old ? kSetBeside : kSet, std::move(password), arguments.scram};
}

std::string password_as_text(const auth::User& user) {
    if (!user.password) return user.scram.empty() ? "no" : "scram";
    const std::string text = user.password->rounds < auth::kDefaultHashRounds ? "weak hash" : "yes";
    return text + (user.old_password ? ",old" : "") + (user.scram.empty() ? "" : ",scram");
}

Result<auth::Users> change_user(const UserArguments& arguments, std::function<Result<void>(auth::User&)> change) {
    return edit_user(arguments.place, {.name = *arguments.name, .change = std::move(change)});
}

// This first look spares the operator a needless password prompt.
Result<void> look_before(const UserArguments& arguments, const UserEdit& edit) {
    MR_TRY(const server::UserListing now, read_users(arguments.place));
    return check_edit(arguments.place, now.users, edit);
}

nlohmann::ordered_json user_as_json(const auth::User& user) {
    auto rules = nlohmann::ordered_json::array();
    for (const auth::Rule& rule : user.own_rules()) rules.push_back(rule.to_string());
    return {{"user", user.name},
            {"has_password", user.has_password()},
            {"rules", std::move(rules)},
            {"login", auth::login_method_names(user.usable_logins())},
            {"has_old_password", user.old_password.has_value()},
            {"has_scram", !user.scram.empty()}};
}

// A generated password is the only text on stdout, so that a script can send it to a file.
int report_user(const CommandLine& line, const auth::User& user, const std::string& sentence,
                const std::string& generated = {}) {
    nlohmann::ordered_json json = user_as_json(user);
    if (generated.empty()) return report_done(line, line.json() ? server::json_text(json) : sentence);
    json["password"] = generated;
    if (!line.json()) remark(line, sentence + "; the password is shown only this once");
    if (print_line(line, line.json() ? server::json_text(json) : generated)) return kDone;
    remark(line, "the new password is in force but was not shown; set another with 'millrace user passwd'");
    return kFailed;
}

std::string rules_as_sentence(const auth::User& user) {
    std::string text = user.own_rules().empty() ? "no rules" : "these rules:";
    for (const auth::Rule& rule : user.own_rules()) text += "\n  " + rule.to_string();
    if (!user.acls.empty())
        text += "\nIt also has these ACLs, which 'kafka-acls.sh --remove' or 'millrace apply' removes:";
    for (const auth::Acl& acl : user.acls) text += "\n  " + acl.to_string();
    return text;
}

void remark_if_no_administrator(const CommandLine& line, const auth::Users& users) {
    const bool has_one =
        std::ranges::any_of(users.all(), [](const auto& entry) { return entry.second->is_administrator(); });
    if (!has_one) remark(line, "the file has no administrator; 'millrace user grant NAME --admin' makes one");
}

// The owner of "pay" also owns "payroll", and the topic "pay_roll" takes the name "pay.roll" too. Users with the same
// prefix are one team.
void remark_if_prefixes_overlap(const CommandLine& line, const auth::Users& users, const std::string& name,
                                const std::vector<auth::Role>& granted) {
    const auto overlap = [](const auth::Rule& one, const auth::Rule& other, auth::Spelling spelling) {
        const auto both_own = [&](const std::string& names) {
            return auth::owns_by_prefix({one}, names, spelling) && auth::owns_by_prefix({other}, names, spelling);
        };
        return one != other && (both_own(one.as_resource()) || both_own(other.as_resource()));
    };
    for (const auth::Role& role : granted) {
        for (const auto& [other, user] : users.all()) {
            const auto theirs = std::ranges::find_if(
                user->rules, [&](const auth::Rule& rule) { return overlap(rule, role.main, auth::Spelling::kEither); });
            if (other == name || theirs == user->rules.end()) continue;
            return remark(line, role.main.pattern + " overlaps " + theirs->pattern + " of user " + other +
                                    (overlap(*theirs, role.main, auth::Spelling::kExact)
                                         ? ", so both users can read and delete the names that fit both"
                                         : ", so either can block a name: topics cannot differ only in _ and ."));
        }
    }
}

int add_user(const CommandLine& line, const UserArguments& arguments) {
    const auto roles = roles_of(arguments, true);
    if (!roles) return fail_usage(line, roles.error());
    const auto logins = logins_of(arguments);
    if (!logins) return fail_usage(line, logins.error());
    UserEdit edit{UserEdit::Kind::kAdd, *arguments.name, [&](auth::User& user) {
                      user.logins = *logins;
                      for (const auth::Role& role : *roles) auth::grant(user.rules, role);
                      return ok();
                  }};
    const Result<void> is_free = look_before(arguments, edit);
    if (!is_free && is_free.error().is(ErrorCode::kNotFound)) {
        return fail(line, {ErrorCode::kNotFound, is_free.error().detail() +
                                                     "; start the server once with --security on, or run "
                                                     "'millrace secrets init'"});
    }
    if (!is_free) return fail(line, is_free.error());
    const auto password = new_password_of(line, arguments);
    if (!password) return fail_usage(line, password.error());
    edit.password = *password;
    const auto after = edit_user(arguments.place, edit);
    if (!after) return fail(line, after.error());
    const auth::User& user = *after->find(edit.name);
    remark_if_prefixes_overlap(line, *after, user.name, *roles);
    if (arguments.generate) return report_user(line, user, "user " + user.name + " added", password->password);
    return report_user(line, user, "user " + user.name + " added, with " + rules_as_sentence(user));
}

int set_user_password(const CommandLine& line, const UserArguments& arguments) {
    UserEdit edit{.name = *arguments.name};
    if (const Result<void> exists = look_before(arguments, edit); !exists) return fail(line, exists.error());
    const auto password = new_password_of(line, arguments);
    if (!password) return fail_usage(line, password.error());
    edit.password = *password;
    const auto after = edit_user(arguments.place, edit);
    if (!after) return fail(line, after.error());
    const auth::User& user = *after->find(edit.name);
    if (arguments.drop_old) return report_user(line, user, "user " + user.name + " has no old password now");
    if (password->sets() && !user.may_log_in_with(auth::LoginMethod::kPassword))
        remark(line, "this user may not log in with a password; 'millrace user login' changes that");
    if (user.name == auth::kFirstUser && arguments.files.secrets_path())
        remark(line, "admin.profile uses the file admin.password, which still holds the old password");
    return report_user(line, user, "password of user " + user.name + (password->sets() ? " changed" : " removed"),
                       arguments.generate ? password->password : "");
}

int set_user_logins(const CommandLine& line, const UserArguments& arguments) {
    const auto logins = logins_of(arguments);
    if (!logins) return fail_usage(line, logins.error());
    const auto after = change_user(arguments, [&](auth::User& user) {
        user.logins = *logins;
        return ok();
    });
    if (!after) return fail(line, after.error());
    const auth::User& user = *after->find(*arguments.name);
    if (!user.has_password() && user.may_log_in_with(auth::LoginMethod::kPassword))
        remark(line, "this user has no password; 'millrace user passwd' sets one");
    return report_user(line, user, "user " + user.name + " now has these login methods: " + logins_as_text(user));
}

int remove_user(const CommandLine& line, const UserArguments& arguments) {
    const auto after = edit_user(arguments.place, {UserEdit::Kind::kRemove, *arguments.name});
    if (!after) return fail(line, after.error());
    remark_if_no_administrator(line, *after);
    return report_done(line, line.json() ? server::json_text({{"user", *arguments.name}, {"removed", true}})
                                         : "user " + *arguments.name + " removed");
}

int list_users(const CommandLine& line, const UserArguments& arguments) {
    const auto listing = read_users(arguments.place);
    if (!listing) return fail(line, listing.error());
    if (arguments.name) {
        const Result<void> exists = check_edit(arguments.place, listing->users, {.name = *arguments.name});
        if (!exists) return fail(line, exists.error());
    }
    for (const std::string& warning : listing->users.warnings()) remark(line, warning);
    if (!listing->state.damage().empty()) remark(line, listing->state.damage());
    if (listing->state.is_suspended()) remark(line, "the stored users are suspended until 'millrace user resume'");
    auto json = nlohmann::ordered_json::array();
    std::vector<std::vector<std::string>> rows{{"USER", "PASSWORD", "RULES", "LOGIN"}};
    if (arguments.place.client) rows.back().emplace_back("KEPT");
    for (const auto& [name, user] : listing->users.all()) {
        if (arguments.name && name != *arguments.name) continue;
        json.push_back(user_as_json(*user));
        rows.push_back({name, password_as_text(*user), "-",
                        user->logins || name == auth::kFirstUser ? logins_as_text(*user) : "any"});
        if (arguments.place.client) json.back()["kept"] = rows.back().emplace_back(listing->home_of(name));
        std::vector<std::string> rules;
        for (const auth::Rule& rule : user->own_rules()) rules.push_back(rule.to_string());
        for (const auth::Acl& acl : user->acls) json.back()["acls"].push_back(rules.emplace_back(acl.to_string()));
        for (std::size_t i = 0; i < rules.size(); ++i) {
            if (i > 0) rows.emplace_back(rows.front().size());
            rows.back()[2] = rules[i];
        }
    }
    return print_line(line, line.json() ? server::json_text(json) : format_table(rows)) ? kDone : kFailed;
}

int change_user_rules(const CommandLine& line, const UserArguments& arguments, bool granting) {
    const auto roles = roles_of(arguments, granting);
    if (!roles) return fail_usage(line, roles.error());
    if (roles->empty())
        return fail_usage(line, {ErrorCode::kInvalidArgument,
                                 "give --read, --write, --append, --prefix or another permission that --help lists"});
    const auto after = change_user(arguments, [&](auth::User& user) -> Result<void> {
        const auth::User before = user;
        for (const auth::Role& role : *roles) {
            if (granting)
                auth::grant(user.rules, role);
            else if (!auth::revoke(user.rules, role))
                return Error{ErrorCode::kNotFound, "user " + user.name + " lacks the rule " + role.main.to_string() +
                                                       ", and has " + rules_as_sentence(before)};
        }
        return ok();
    });
    if (!after) return fail(line, after.error());
    const auth::User& user = *after->find(*arguments.name);
    if (granting) {
        remark_if_prefixes_overlap(line, *after, user.name, *roles);
    } else {
        auth::Rules with_acls = user.own_rules();
        auth::add_acl_rules(user.acls, with_acls);
        for (const auth::Role& role : *roles) {
            const Permission left = auth::permission_on(with_acls, role.main.as_resource());
            if (role.main.permission != Permission::kNone && includes(left, role.main.permission))
                remark(line, "another rule still gives " + std::string{auth::permission_name(left)} + " on " +
                                 role.main.pattern);
            for (const auth::Rule& rule : role.supporting) {
                if (std::ranges::count(user.rules, rule) > 0)
                    remark(line, "the rule " + rule.to_string() +
                                     " stays for the user's other streams; 'revoke --rule' removes it");
            }
            if (auth::reserves_ids(role.main) && std::ranges::none_of(user.rules, auth::reserves_ids) &&
                std::ranges::count(user.rules, Permission::kReadUpdate, &auth::Rule::permission) > 0)
                remark(line,
                       "a writer without rules for transactional ids keeps its ids, and may use free ones; 'grant "
                       "--rule " +
                           role.main.pattern + ",NONE' bars these");
        }
        if (arguments.admin) remark_if_no_administrator(line, *after);
    }
    return report_user(line, user, "user " + user.name + " now has " + rules_as_sentence(user));
}

int grant_to_user(const CommandLine& line, const UserArguments& arguments) {
    return change_user_rules(line, arguments, true);
}
int revoke_from_user(const CommandLine& line, const UserArguments& arguments) {
    return change_user_rules(line, arguments, false);
}

// A command that names the server's files edits the users file. The environment of a container may name both those
// and a profile, and then the file's users stay there, while all others are stored.
Result<void> choose_place(CommandLine& line, UserArguments& arguments) {
    MR_TRY_VOID(load_settings(line, arguments.files));
    const server::UsersFileSettings& files = arguments.files;
    if (const Result<std::string> path = files.users_path()) {
        const auto& source = !files.users_file->text.empty()    ? files.users_file
                             : !files.secrets_dir->text.empty() ? files.secrets_dir
                                                                : files.data_dir;
        const bool has_flag = std::ranges::any_of(
            line.flags, [](const auto& flag) { return flag.first == "controller" || is_login_setting(flag.first); });
        if (has_flag && source.origin() == config::Origin::kFlag)
            return Error{ErrorCode::kInvalidArgument, source.flag() + " edits a file, and so takes no server or login"};
        const bool has_profile = std::ranges::any_of(environment_variables(), [&line](const auto& variable) {
            return variable.first == line.client.profile.variable() && !variable.second.empty();
        });
        bool uses_file = !has_flag && (source.origin() != config::Origin::kVariable || !has_profile);
        if (!uses_file && arguments.name) {
            const Result<UsersFile> file = read_users_file(*path, true);
            uses_file = file && file->users.find(*arguments.name);
        }
        // A new file in a secrets directory would keep the server from making its administrator there.
        arguments.place = {nullptr, *path, line.command == "user add" && !files.users_file->text.empty()};
        if (uses_file) return load_settings(line, line.client);
    }
    line.settings = &line.client;
    MR_TRY_VOID(load_client_settings(line));
    MR_TRY_VOID(prepare_connection(line.client));
    MR_TRY(arguments.place.client, connect(line));
    return ok();
}

int run_user_action(CommandLine& line, UserArguments& arguments, UserAction action) {
    // A user who may not use a password needs no prompt for one.
    if (!arguments.logins.empty() && std::ranges::count(arguments.logins, "password") == 0 && !arguments.generate &&
        !arguments.password_file && !arguments.scram)
        arguments.no_password = true;
    if (arguments.name) {
        // A client sends NAME:PASSWORD, so only a token or a certificate can show a name with a colon.
        const bool sets_password = (action == add_user || action == set_user_password) && !arguments.no_password;
        if (sets_password && arguments.name->find(':') != std::string::npos) {
            return fail_usage(line, {ErrorCode::kInvalidArgument,
                                     "a user whose name has a ':' cannot have a password; give --no-password"});
        }
        arguments.name = auth::spelled_login_name(*arguments.name);
        if (auto checked = auth::check_login_name(*arguments.name); !checked) return fail_usage(line, checked.error());
    }
    if (auto chosen = choose_place(line, arguments); !chosen) return fail_usage(line, chosen.error());
    return action(line, arguments);
}

void add_password_options(CLI::App& command, UserArguments& arguments, bool rotates) {
    CLI::Option* file = add_text_option(command, "--password-file", arguments.password_file,
                                        "Take the password from this file's first line, not from a prompt or stdin")
                            ->type_name("FILE");
    CLI::Option* generate =
        command.add_flag("--generate", arguments.generate, "Make up a password and print it")->excludes(file);
    CLI::Option* none = command
                            .add_flag("--no-password", arguments.no_password,
                                      "Set no password; the user logs in with a bearer token or a certificate")
                            ->excludes(file)
                            ->excludes(generate);
    CLI::Option* scram =
        command.add_flag("--scram", arguments.scram, "Let Kafka's clients use this and later passwords with SCRAM too")
            ->excludes(none);
    if (!rotates) return;
    CLI::Option* keep =
        command.add_flag("--keep-old", arguments.keep_old, "Let the present password work beside the new one")
            ->excludes(none);
    CLI::Option* drop =
        command.add_flag("--drop-old", arguments.drop_old, "Only remove the password that --keep-old has kept");
    for (CLI::Option* other : {file, generate, none, scram, keep}) drop->excludes(other);
}

void add_role_options(CLI::App& command, UserArguments& arguments) {
    for (const auto& [name, type, about] : auth::grant_options()) {
        const std::string flag = "--" + std::string{name};
        if (*type == '\0')
            command.add_flag(flag, arguments.admin, about);
        else
            command.add_option(flag, arguments.grants[name], about)->type_name(type)->allow_extra_args(false);
    }
}

}  // namespace

void add_user_commands(CLI::App& root, CommandLine& line) {
    CLI::App* user = root.add_subcommand("user", "Manage users and their permissions");
    user->require_subcommand(1);
    const auto arguments = std::make_shared<UserArguments>();
    const auto add_command = [&](const char* name, const char* about, UserAction action, const std::string& examples) {
        CLI::App* command = user->add_subcommand(name, about);
        add_text_option(*command, "NAME", arguments->name, "The user's name")->required(action != list_users);
        add_client_options(*command, line);
        if (action == add_user || action == set_user_password) {
            // Here this option names the new password. The caller's own comes from its profile or the environment.
            command->remove_option(command->get_option("--password-file"));
            add_password_options(*command, *arguments, action == set_user_password);
        }
        if (action == add_user || action == set_user_logins) {
            command
                ->add_option(
                    "--login", arguments->logins,
                    "Allow only these, separated by commas: password, token, certificate, foreign-certificate, role")
                ->type_name("METHODS")
                ->delimiter(',')
                ->allow_extra_args(false)
                ->required(action == set_user_logins);
        }
        if (action == add_user || action == grant_to_user || action == revoke_from_user)
            add_role_options(*command, *arguments);
        const server::UsersFileSettings& files = arguments->files;
        for (const auto* setting : {&files.data_dir, &files.secrets_dir, &files.users_file})
            add_setting_flag(*command, line, *setting);
        command->footer("Calls the server, unless an option or --config names its files.\nExamples:\n" + examples);
        command->callback([&line, arguments, action] {
            line.settings = nullptr;
            line.action = [&line, arguments, action] { return run_user_action(line, *arguments, action); };
        });
    };
    add_command("add", "Add a user", add_user,
                "  millrace user add ann --write shop\n  millrace user add reports --read shop/orders --generate");
    add_command("remove", "Remove a user", remove_user, "  millrace user remove ann");
    add_command("list", "List all users, or one, with their rules", list_users,
                "  millrace user list\n  millrace user list ann --users-file users --output json");
    add_command("passwd", "Change or remove a user's password", set_user_password,
                "  millrace user passwd ann\n"
                "  millrace user passwd admin --password-file admin.password --config /etc/millrace.conf");
    add_command("login", "Choose how a user may log in", set_user_logins,
                "  millrace user login ann --login password,certificate");
    add_command("grant", "Give a user more permissions", grant_to_user,
                "  millrace user grant ann --read logs --append logs/audit\n"
                "  millrace user grant ann --rule 'prn::/scope:logs/stream:secret*,NONE'");
    add_command("revoke", "Take back what 'add' or 'grant' gave with the same options", revoke_from_user,
                "  millrace user revoke ann --append logs/audit");
    add_stored_user_commands(*user, line);
}

}  // namespace millrace::cli
