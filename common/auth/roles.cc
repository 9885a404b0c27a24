// SPDX-License-Identifier: Apache-2.0
#include "common/auth/roles.h"

#include <algorithm>
#include <array>
#include <cctype>

#include "common/auth/text.h"
#include "common/base/text.h"
#include "common/model/segment_name.h"

namespace millrace::auth {
namespace {

Result<void> check_name_pattern(std::string_view what, std::string_view pattern) {
    if (what == "scope" && pattern == kRegistryScope) return ok();
    std::string name{pattern};
    std::ranges::replace(name, '*', 'x');
    if (what == "stream") std::ranges::replace(name, '_', '.');  // it may be a topic
    return check_user_name(what, name);
}

// Whether `wide` matches every resource that `narrow` matches.
bool covers(const Rule& wide, const Rule& narrow) {
    return permission_on({Rule{wide.pattern, Permission::kRead}}, narrow.as_resource(), Spelling::kEither) ==
           Permission::kRead;
}

// Whether some resource matches both rules.
bool overlap(const Rule& one, const Rule& other) {
    if (covers(one, other) || covers(other, one)) return true;
    std::string a = one.as_resource();
    std::string b = other.as_resource();
    // Behind a star, any part of a pattern may name a topic.
    std::ranges::replace(a, '_', '.');
    std::ranges::replace(b, '_', '.');
    if (a.find('*') == a.npos || b.find('*') == b.npos) return false;
    // The stars can absorb everything else, so only the text before the first and after the last one must agree.
    const std::size_t head = std::min(a.find('*'), b.find('*'));
    const std::size_t tail = std::min(a.size() - a.rfind('*'), b.size() - b.rfind('*')) - 1;
    return a.starts_with(b.substr(0, head)) && a.ends_with(b.substr(b.size() - tail));
}

void insert_rule(Rules& rules, const Rule& rule) {
    if (rule.permission == Permission::kNone) {
        std::erase(rules, rule);
        rules.insert(rules.begin(), rule);
        return;
    }
    if (std::ranges::find(rules, rule) != rules.end() &&
        includes(permission_on(rules, rule.as_resource()), rule.permission))
        return;
    std::erase(rules, rule);
    // READ and APPEND add up, so neither hides the other.
    const auto is_weaker = [&rule](const Rule& other) {
        return other.permission != rule.permission && includes(rule.permission, other.permission);
    };
    // A NONE rule for a part of the new rule stays in force, so it goes before it.
    const auto is_exception = [&rule](const Rule& other) {
        return other.permission == Permission::kNone && overlap(other, rule) && !covers(other, rule);
    };
    // A weaker rule that only shares some names hides those, unless the move of an exception would hide that rule.
    const auto crosses = [&](const Rule& other) {
        return other.permission != Permission::kNone && overlap(other, rule) && !covers(rule, other) &&
               std::none_of(std::ranges::find(rules, other), rules.end(), is_exception);
    };
    const auto hiding = std::ranges::find_if(
        rules, [&](const Rule& other) { return is_weaker(other) && (covers(other, rule) || crosses(other)); });
    // A narrower, weaker rule would hide a part of the new rule, so it moves behind it, unless an exception would hide
    // it.
    const auto gives_way = [&](const Rule& other) {
        return other.permission != Permission::kNone && is_weaker(other) && covers(rule, other) &&
               std::ranges::none_of(rules, [&](const Rule& none) { return is_exception(none) && covers(none, other); });
    };
    Rules before;
    Rules behind{rule};
    for (auto other = rules.begin(); other != rules.end(); ++other) {
        const bool goes_behind = !is_exception(*other) && (other >= hiding || gives_way(*other));
        (goes_behind ? behind : before).push_back(*other);
    }
    before.insert(before.end(), behind.begin(), behind.end());
    rules = std::move(before);
}

Result<Role> role_on_id(std::string_view target, std::string (*resource_of)(std::string_view, std::string_view)) {
    const std::string_view scope = take_until(target, '/');
    if (target.empty()) return malformed("write SCOPE/NAME");
    MR_TRY_VOID(check_name_pattern("scope", scope));
    if (target.find(',') != std::string_view::npos) return malformed("write a comma as %2c");
    MR_TRY(Rule rule, Rule::parse(resource_of(scope, target) + ",READ_UPDATE"));
    return Role{std::move(rule), {}};
}

constexpr auto kGrantOptions = std::to_array<GrantOption>({
    {"read", "SCOPE[/STREAM]", "Read the stream, also with groups of one's own, or all in the scope"},
    {"write", "SCOPE[/STREAM]", "Write, change and delete the stream, or do everything in the scope"},
    {"append", "SCOPE[/STREAM]", "Only append to the stream, or to all streams of the scope"},
    {"consume", "SCOPE/STREAM", "Read the stream, but only with the groups of --group or --prefix"},
    {"group", "SCOPE/GROUP", "Create, join, reset and delete the group, queue or bookmark, whoever owns it"},
    {"worker", "SCOPE/GROUP,...",
     "Run workers with state. Add in=STREAM and out=STREAM for each stream, and table=TABLE unless it has the group's "
     "name"},
    {"transactional-id", "SCOPE/ID", "Use Kafka's transactional id"},
    {"prefix", "SCOPE/PREFIX",
     "Create, use and delete the streams, topics, groups and transactional ids with this prefix"},
    {"read-table", "SCOPE/TABLE", "Read the table"},
    {"write-table", "SCOPE/TABLE", "Read, change and delete the table"},
    {"rule", "RULE", "A rule in Pravega's syntax, such as 'prn::/scope:shop/*,READ'"},
    {"admin", "", "Do everything, in all scopes and with the cluster"},
});

Result<Role> single_role(std::string_view option, std::string_view value) {
    using enum Permission;
    if (option == "read") return Role::on_streams(value, kRead);
    if (option == "write") return Role::on_streams(value, kReadUpdate);
    if (option == "append") return Role::on_streams(value, kAppend);
    if (option == "consume") return Role::on_stream_alone(value, kRead);
    if (option == "group") return Role::on_group(value);
    if (option == "transactional-id") return Role::on_transactional_id(value);
    if (option == "read-table") return Role::on_table(value, kRead);
    if (option == "write-table") return Role::on_table(value, kReadUpdate);
    if (option == "admin") return Role::administrator();
    if (option != "rule") return malformed("there is no such permission");
    MR_TRY(Rule rule, Rule::parse(value));
    return Role{std::move(rule), {}};
}

Result<std::vector<Role>> prefix_roles(std::string_view target) {
    if (target.ends_with('/') || target.ends_with("/.") || target.find('*') != target.npos)
        return malformed("write SCOPE/PREFIX, without '*'");
    const std::string names = std::string{target} + "*";
    MR_TRY(Role streams, Role::on_stream_alone(names, Permission::kReadUpdate));
    MR_TRY(Role groups, Role::on_group(names));
    MR_TRY(Role ids, Role::on_transactional_id(names));
    return std::vector{std::move(streams), std::move(groups), std::move(ids)};
}

Result<std::vector<Role>> worker_roles(std::string_view parts) {
    std::string table{take_until(parts, ',')};
    const std::string scope = table.substr(0, table.find('/') + 1);
    std::vector<Role> roles(1);
    MR_TRY(roles.front(), Role::on_group(table));
    for (std::string_view name : split(parts, ",")) {
        const std::string_view key = take_until(name, '=');
        if (name.empty() || (key != "in" && key != "out" && key != "table"))
            return malformed("after the group, write in=STREAM, out=STREAM or table=TABLE");
        std::string target = (name.find('/') == name.npos ? scope : "") + std::string{name};
        if (key == "table") {
            table = std::move(target);
            continue;
        }
        MR_TRY(Role stream, single_role(key == "in" ? "consume" : "append", target));
        roles.push_back(std::move(stream));
    }
    MR_TRY(Role states, Role::on_table(table, Permission::kReadUpdate));
    roles.push_back(std::move(states));
    return roles;
}

std::string quoted_for_shell(std::string_view word) {
    const auto is_plain = [](unsigned char c) {
        return std::isalnum(c) != 0 || std::string_view{"._-/:,@%"}.find(static_cast<char>(c)) != std::string::npos;
    };
    if (std::ranges::all_of(word, is_plain)) return std::string{word};
    std::string text = "'";
    for (const char c : word) text += c == '\'' ? "'\\''" : std::string(1, c);
    return text + "'";
}

}  // namespace

std::span<const GrantOption> grant_options() { return kGrantOptions; }

Result<std::vector<Role>> roles_of(std::string_view option, std::string_view value) {
    if (option == "prefix") return prefix_roles(value);
    if (option == "worker") return worker_roles(value);
    MR_TRY(Role role, single_role(option, value));
    return std::vector{std::move(role)};
}

std::string grant_command(std::string_view user, Permission permission, std::string_view resource) {
    const std::string command = "millrace user grant " + quoted_for_shell(user);
    if (resource == root_resource() && permission == Permission::kReadUpdate) return command + " --admin";
    if (permission == Permission::kDescribe) permission = Permission::kRead;
    std::string_view rest = resource.substr(std::min(resource.size(), scope_resource("").size()));
    const std::string scope{take_until(rest, '/')};
    const std::string target = scope + "/" + std::string{rest.substr(rest.find(':') + 1)};
    for (const char* option :
         {"consume", "append", "write", "group", "transactional-id", "read-table", "write-table"}) {
        const Result<Role> role = single_role(option, target);
        if (role && role->main.pattern == resource && includes(role->main.permission, permission))
            return command + " --" + option + " " + quoted_for_shell(target);
    }
    return command + " --rule " + quoted_for_shell(Rule{std::string{resource}, permission}.to_string());
}

Result<Role> Role::on_streams(std::string_view target, Permission permission) {
    const bool whole_scope = target.find('/') == std::string_view::npos;
    const std::string_view scope = take_until(target, '/');
    MR_TRY_VOID(check_name_pattern("scope", scope));
    if (whole_scope && permission == Permission::kAppend) return Role{{stream_resource(scope, "*"), permission}, {}};
    if (whole_scope) return Role{{scope_resource(scope) + "/*", permission}, {{scope_resource(scope), permission}}};

    MR_TRY_VOID(check_name_pattern("stream", target));
    Role role{{stream_resource(scope, target), permission}, {}};
    // A reader creates or joins a reader group. The stream's own rule also covers its watermarks.
    if (permission != Permission::kRead) return role;
    // A star also matches slashes, so the rule for the scope would open the streams inside it.
    if (scope.find('*') != std::string_view::npos)
        return malformed("to read single streams, name their scope without '*'; repeat the option for each scope");
    role.supporting = {{scope_resource(scope), permission}, {reader_group_resource(scope, "*"), permission}};
    return role;
}

Result<Role> Role::on_table(std::string_view target, Permission permission) {
    if (target.find('/') == std::string_view::npos) return malformed("a table is written SCOPE/TABLE");
    const std::string_view scope = take_until(target, '/');
    MR_TRY_VOID(check_name_pattern("scope", scope));
    MR_TRY_VOID(check_name_pattern("table", target));
    return Role{{table_resource(scope, target), permission}, {}};
}

Result<Role> Role::on_stream_alone(std::string_view target, Permission permission) {
    const std::string_view scope = take_until(target, '/');
    if (target.empty()) return malformed("write SCOPE/NAME");
    MR_TRY_VOID(check_name_pattern("scope", scope));
    MR_TRY_VOID(check_name_pattern("stream", target));
    return Role{{stream_resource(scope, target), permission}, {}};
}

Result<Role> Role::on_group(std::string_view target) { return role_on_id(target, reader_group_resource); }
Result<Role> Role::on_transactional_id(std::string_view target) {
    return role_on_id(target, transactional_id_resource);
}

void grant(Rules& rules, const Role& role) {
    for (const Rule& rule : role.supporting) insert_rule(rules, rule);
    insert_rule(rules, role.main);
}

bool revoke(Rules& rules, const Role& role) {
    if (std::erase(rules, role.main) == 0) return false;
    if (role.supporting.empty()) return true;
    const std::string& scope = role.supporting.front().pattern;
    const auto has = [&](auto&& fits) {
        return std::ranges::any_of(
            rules, [&](const Rule& rule) { return rule.permission == role.main.permission && fits(rule.pattern); });
    };
    const bool reads_a_stream = role.main.permission == Permission::kRead && has([&](const std::string& pattern) {
                                    return pattern.starts_with(scope + "/stream:");
                                });
    const bool has_whole_scope = has([&](const std::string& pattern) { return pattern == scope + "/*"; });
    for (const Rule& rule : role.supporting)
        if (!reads_a_stream && !(has_whole_scope && rule.pattern == scope)) std::erase(rules, rule);
    return true;
}

}  // namespace millrace::auth
