// SPDX-License-Identifier: Apache-2.0
//
// Kafka's calls for ACLs and SCRAM credentials (docs/operate/kafka-acls.md). They show all users, and change the stored
// ones through the controller.
#include <algorithm>
#include <map>
#include <set>
#include <tuple>
#include <utility>

#include "common/base/percent.h"
#include "common/base/text.h"
#include "proto/records/overview.pb.h"
#include "proto/records/users.pb.h"
#include "server/kafka/group_requests.h"
#include "server/kafka/handlers.h"

namespace millrace::kafka::port {
namespace {

// A request may have a million entries, and only this many get a text.
constexpr std::size_t kExplainedMax = 100;
constexpr std::size_t kUserChangesMax = 10'000;
constexpr std::size_t kAclsMax = 100'000;
constexpr const char* kNoSecurity = "security is off, so the server has no users and no rules";
constexpr std::int8_t kScramSha256 = 1;
constexpr std::int8_t kScramSha512 = 2;

struct AclRow {
    AclResource type;
    std::string name;
    AclPattern pattern;
    AclOperation operation;
    AclPermission permission = AclPermission::kAllow;
    auto operator<=>(const AclRow&) const = default;
};

// Adds what the user may do with the objects that `rule` names among those whose resources begin with `start`.
void add_acl_rows(const auth::User& user, const auth::Rule& rule, AclResource type, const std::string& start,
                  std::set<AclRow>& rows) {
    const std::string label = start.substr(start.rfind('/') + 1);
    const std::size_t at = rule.pattern.find(label);
    const std::size_t from =
        at != std::string::npos ? at + label.size() : rule.pattern.find('*', rule.pattern.find_last_of("/:"));
    if (from == std::string::npos) return;
    std::string name = rule.pattern.substr(from);
    const std::string resource = auth::Rule{start + name}.as_resource();
    if (!auth::stated_permission({rule}, resource)) return;
    if (name == ".*") name = "*";
    const bool is_prefix = name.size() > 1 && name.find('*') == name.size() - 1;
    if (is_prefix) name.pop_back();
    const auto add = [&](AclOperation operation, AclPermission permission = AclPermission::kAllow) {
        rows.insert({type, percent_decoded(name), is_prefix ? AclPattern::kPrefixed : AclPattern::kLiteral, operation,
                     permission});
    };
    // An earlier rule may hide this one.
    const Permission held = auth::permission_on(user.rules, resource);
    if (held == Permission::kReadUpdate) return add(AclOperation::kAll);
    // In Kafka a denial beats all else, so a last rule that denies the rest must not appear.
    if (held == Permission::kNone && name != "*") add(AclOperation::kAll, AclPermission::kDeny);
    if (type == AclResource::kTopic && includes(held, Permission::kAppend)) add(AclOperation::kWrite);
    if (!includes(held, Permission::kRead)) return;
    if (type != AclResource::kTransactionalId)
        add(AclOperation::kRead);
    else if (at != std::string::npos)
        add(AclOperation::kDescribe);
}

AclRow row_of(const auth::Acl& acl) {
    return {static_cast<AclResource>(acl.type), acl.name, acl.is_prefix ? AclPattern::kPrefixed : AclPattern::kLiteral,
            static_cast<AclOperation>(acl.operation), acl.denies ? AclPermission::kDeny : AclPermission::kAllow};
}

// The user's own rules, as far as ACLs can express them.
std::set<AclRow> rule_rows_of(const auth::User& whole, const std::string& scope) {
    const auth::User user{whole.name, std::nullopt, whole.own_rules()};
    std::set<AclRow> rows;
    if (auth::permission_on(user.rules, auth::scope_resource(scope)) == Permission::kReadUpdate)
        rows.insert({AclResource::kCluster, "kafka-cluster", AclPattern::kLiteral, AclOperation::kCreate});
    for (const auth::Rule& rule : user.rules) {
        add_acl_rows(user, rule, AclResource::kTopic, auth::stream_resource(scope, ""), rows);
        add_acl_rows(user, rule, AclResource::kGroup, auth::reader_group_resource(scope, ""), rows);
        add_acl_rows(user, rule, AclResource::kTransactionalId, auth::transactional_id_resource(scope, ""), rows);
    }
    // A writer without rules for ids may use the free ones, whatever its other patterns deny.
    std::erase_if(rows, [&](const AclRow& row) {
        return row.type == AclResource::kTransactionalId && row.permission == AclPermission::kDeny &&
               !auth::has_rules_for_id(user.rules, scope, escaped_group_id(row.name));
    });
    return rows;
}

bool passes_filter(const AclRow& row, const DescribeAclsRequest& filter) {
    const auto fits = [](auto wanted, auto present) { return wanted == decltype(wanted)::kAny || wanted == present; };
    if (!fits(filter.resource_type_filter, row.type) || !fits(filter.operation, row.operation) ||
        !fits(filter.permission_type, row.permission) || filter.host_filter.value_or("*") != "*")
        return false;
    const std::string& name = filter.resource_name_filter ? *filter.resource_name_filter : row.name;
    if (filter.pattern_type_filter != AclPattern::kMatch)
        return fits(filter.pattern_type_filter, row.pattern) && name == row.name;
    return row.pattern == AclPattern::kPrefixed ? name.starts_with(row.name) : name == row.name || row.name == "*";
}

// Users belong to no scope, so only a caller who may see the whole cluster sees others.
Task<std::vector<std::shared_ptr<const auth::User>>> visible_users(Exchange& exchange) {
    const Caller& caller = exchange.caller();
    if (!caller.identity) co_return std::vector<std::shared_ptr<const auth::User>>{};
    if (!caller.may(Permission::kRead, auth::root_resource())) co_return std::vector{caller.identity->user};
    co_return co_await exchange.shared().options.authenticator->users();
}

std::string principal_of(const auth::User& user) {
    std::string name = user.name;
    for (std::size_t at = 0; (at = name.find("%3A", at)) != name.npos;) name.replace(at, 3, ":");
    return (user.may_log_in_with(auth::LoginMethod::kRole) ? "Group:" : "User:") + name;
}

// Returns a line that only names the principal.
Result<auth::User> user_of_principal(std::string_view principal) {
    const std::string_view kind = take_until(principal, ':');
    const auto refuse = [](const char* why) { return Error{ErrorCode::kInvalidArgument, why}; };
    if (kind != "User" && kind != "Group") return refuse("a principal is User:NAME, or Group:NAME for a role");
    if (principal == "*") return refuse("Millrace has no ACLs for all users; name each user, or a role as Group:NAME");
    if (principal.starts_with("CN=")) return refuse("a certificate's user is its common name alone, without 'CN='");
    auth::User user{auth::spelled_login_name(principal), std::nullopt, {}};
    MR_TRY_VOID(auth::check_login_name(user.name));
    if (kind == "Group") user.logins = {auth::LoginMethod::kRole};
    return user;
}

Result<auth::Acl> acl_of(const CreateAclsRequest::Creation& asked, const std::string& scope) {
    const auto refuse = [](const char* why) { return Error{ErrorCode::kInvalidArgument, why}; };
    if (asked.host != "*") return refuse("Millrace has no ACLs for single hosts; use the host '*'");
    if (asked.resource_pattern_type != AclPattern::kLiteral && asked.resource_pattern_type != AclPattern::kPrefixed)
        return refuse("an ACL's pattern must be LITERAL or PREFIXED");
    if (asked.permission_type != AclPermission::kAllow && asked.permission_type != AclPermission::kDeny)
        return refuse("an ACL must be ALLOW or DENY");
    auth::Acl acl{scope,
                  static_cast<auth::AclResource>(asked.resource_type),
                  asked.resource_name,
                  asked.resource_pattern_type == AclPattern::kPrefixed,
                  static_cast<auth::AclOperation>(asked.operation),
                  asked.permission_type == AclPermission::kDeny};
    MR_TRY_VOID(acl.check());
    return acl;
}

auth::ScramHash hash_of_mechanism(std::int8_t mechanism) {
    return mechanism == kScramSha256 ? auth::ScramHash::kSha256 : auth::ScramHash::kSha512;
}

// All that a request changes for one principal.
struct PrincipalChange {
    auth::User added;
    records::UserChange change{};
    Failure failure{};
};

// Sends each change that has not failed yet, as the caller.
Task<void> change_principals(Exchange& exchange, std::map<std::string, PrincipalChange>& changes) {
    const Deadline deadline = exchange.deadline_of(0);
    for (auto& [principal, one] : changes) {
        if (one.failure) continue;
        records::UsersChange request;
        *request.add_users() = one.change;
        request.mutable_users(0)->set_action(records::UserChange::KAFKA);
        request.mutable_users(0)->set_line(one.added.to_line());
        const auto done = co_await exchange.shared().control.call(proto::kChangeUsersMethod, std::move(request),
                                                                  deadline, exchange.caller().credentials);
        if (done) continue;
        one.failure = failure_of(done.error());
        if (one.failure.code == Code::kUnknownTopicOrPartition) one.failure.code = Code::kResourceNotFound;
        if (one.failure.code == Code::kTopicAuthorizationFailed) one.failure.code = Code::kClusterAuthorizationFailed;
    }
}

// Makes an outcome for each entry of the request. Returns false if these are the final ones.
template <class Outcome>
Task<bool> admit_user_change(Exchange& exchange, std::size_t count, std::vector<Outcome>& outcomes) {
    Failure failure{Code::kSecurityDisabled, kNoSecurity};
    if (exchange.caller().identity)
        failure = exchange.need(Permission::kReadUpdate, auth::root_resource(), Code::kClusterAuthorizationFailed);
    if (!failure && count > kUserChangesMax) failure = {Code::kPolicyViolation, "a request may have 10,000 entries"};
    if (!co_await exchange.reserve(count * 2 * sizeof(Outcome))) co_return false;
    outcomes.resize(count, {.error_code = exchange.note(failure)});
    for (std::size_t i = 0; failure && i < std::min(count, kExplainedMax); ++i)
        outcomes[i].error_message = failure.message;
    co_return !failure;
}

template <class Outcome>
void put_failure(const Exchange& exchange, const Failure& failure, Outcome& outcome) {
    if (!failure) return;
    outcome.error_code = exchange.note(failure);
    outcome.error_message = failure.message;
}

}  // namespace

Task<DescribeAclsResponse> serve(Exchange& exchange, DescribeAclsRequest request) {
    if (!exchange.caller().identity)
        co_return DescribeAclsResponse{0, exchange.note({Code::kSecurityDisabled}), kNoSecurity};
    std::map<std::tuple<AclResource, std::string, AclPattern>, std::vector<DescribeAclsResponse::Acl>> found;
    std::size_t count = 0;
    const auto users = co_await visible_users(exchange);
    for (const auto& user : users) {
        const std::string principal = principal_of(*user);
        if (request.principal_filter && *request.principal_filter != principal) continue;
        std::set<AclRow> rows = rule_rows_of(*user, exchange.caller().scope);
        for (const auth::Acl& acl : user->acls)
            if (acl.scope == exchange.caller().scope) rows.insert(row_of(acl));
        for (const AclRow& row : rows) {
            if (!passes_filter(row, request)) continue;
            found[{row.type, row.name, row.pattern}].push_back({principal, "*", row.operation, row.permission});
            ++count;
        }
        if (count > kAclsMax)
            co_return DescribeAclsResponse{0, exchange.note({Code::kPolicyViolation}),
                                           "over 100,000 rules match; name a principal or a resource"};
        co_await yield();
    }
    DescribeAclsResponse response;
    if (!co_await exchange.reserve(count * 4 * sizeof(DescribeAclsResponse::Acl))) co_return response;
    for (auto& [resource, acls] : found) {
        const auto& [type, name, pattern] = resource;
        response.resources.push_back({type, name, pattern, std::move(acls)});
    }
    co_return response;
}

Task<CreateAclsResponse> serve(Exchange& exchange, CreateAclsRequest request) {
    CreateAclsResponse response;
    if (!co_await admit_user_change(exchange, request.creations.size(), response.results)) co_return response;
    std::map<std::string, PrincipalChange> changes;
    for (std::size_t i = 0; i < request.creations.size(); ++i) {
        const CreateAclsRequest::Creation& asked = request.creations[i];
        const Result<auth::User> user = user_of_principal(asked.principal);
        const Result<auth::Acl> acl = user ? acl_of(asked, exchange.caller().scope) : user.error();
        if (acl)
            changes.try_emplace(asked.principal, PrincipalChange{*user}).first->second.added.acls.push_back(*acl);
        else
            put_failure(exchange, failure_of(acl.error()), response.results[i]);
    }
    co_await change_principals(exchange, changes);
    for (std::size_t i = 0; i < request.creations.size(); ++i) {
        if (response.results[i].error_code == Code::kNone)
            put_failure(exchange, changes.at(request.creations[i].principal).failure, response.results[i]);
    }
    co_return response;
}

Task<DeleteAclsResponse> serve(Exchange& exchange, DeleteAclsRequest request) {
    DeleteAclsResponse response;
    if (!co_await admit_user_change(exchange, request.filters.size(), response.filter_results)) co_return response;
    const std::string& scope = exchange.caller().scope;
    const auto users = co_await visible_users(exchange);
    std::map<std::string, PrincipalChange> changes;
    std::size_t count = 0;
    for (std::size_t i = 0; i < request.filters.size(); ++i) {
        const DescribeAclsRequest& filter = request.filters[i];
        const auto passes = [&filter](const AclRow& row) { return passes_filter(row, filter); };
        std::vector<std::pair<const auth::User*, const auth::Acl*>> matches;
        Failure failure;
        for (const auto& user : users) {
            if (filter.principal_filter && *filter.principal_filter != principal_of(*user)) continue;
            if (std::ranges::any_of(rule_rows_of(*user, scope), passes)) {
                failure = {Code::kPolicyViolation, "the filter matches a rule of " + principal_of(*user) +
                                                       ", which only 'millrace user revoke' removes"};
            }
            for (const auth::Acl& acl : user->acls)
                if (acl.scope == scope && passes(row_of(acl))) matches.emplace_back(user.get(), &acl);
            co_await yield();
        }
        if (count + matches.size() > kAclsMax) failure = {Code::kPolicyViolation, "over 100,000 ACLs match"};
        put_failure(exchange, failure, response.filter_results[i]);
        if (failure) continue;
        count += matches.size();
        for (const auto& [user, acl] : matches) {
            const std::string principal = principal_of(*user);
            auth::User named{user->name, std::nullopt, {}};
            if (user->may_log_in_with(auth::LoginMethod::kRole)) named.logins = {auth::LoginMethod::kRole};
            changes.try_emplace(principal, PrincipalChange{named})
                .first->second.change.add_dropped_acls(acl->to_string());
            const AclRow row = row_of(*acl);
            response.filter_results[i].matching_acls.push_back(
                {Code::kNone, {}, row.type, row.name, row.pattern, principal, "*", row.operation, row.permission});
        }
        co_await yield();
    }
    co_await change_principals(exchange, changes);
    for (DeleteAclsResponse::Outcome& outcome : response.filter_results) {
        for (auto& acl : outcome.matching_acls) put_failure(exchange, changes.at(acl.principal).failure, acl);
    }
    co_return response;
}

Task<DescribeUserScramCredentialsResponse> serve(Exchange& exchange, DescribeUserScramCredentialsRequest request) {
    DescribeUserScramCredentialsResponse response;
    const auto users = co_await visible_users(exchange);
    const std::size_t asked = request.users ? request.users->size() : 0;
    if (!co_await exchange.reserve((asked + users.size()) * 2 * sizeof(DescribeUserScramCredentialsResponse::Outcome)))
        co_return response;
    std::set<std::string> missing;
    for (std::size_t i = 0; i < asked; ++i) missing.insert((*request.users)[i].name);
    for (const auto& user : users) {
        if (user->scram.empty() || (asked > 0 && missing.erase(user->name) == 0)) continue;
        auto& credentials = response.results.emplace_back(user->name).credential_infos;
        for (const std::int8_t mechanism : {kScramSha256, kScramSha512}) {
            if (const auth::ScramKeys* const keys = user->scram_for(hash_of_mechanism(mechanism)))
                credentials.push_back({mechanism, static_cast<std::int32_t>(keys->salt.rounds)});
        }
    }
    for (const std::string& name : missing) response.results.push_back({name, Code::kResourceNotFound});
    co_return response;
}

Task<AlterUserScramCredentialsResponse> serve(Exchange& exchange, AlterUserScramCredentialsRequest request) {
    AlterUserScramCredentialsResponse response;
    std::set<std::string_view> names;
    for (const auto& one : request.deletions) names.insert(one.name);
    for (const auto& one : request.upsertions) names.insert(one.name);
    const bool is_admitted = co_await admit_user_change(exchange, names.size(), response.results);
    auto name = names.begin();
    for (auto& outcome : response.results) outcome.user = *name++;
    if (!is_admitted) co_return response;

    std::map<std::string, PrincipalChange> changes;
    std::set<std::pair<std::string_view, std::int8_t>> seen;
    const auto change_of = [&](const std::string& user, std::int8_t mechanism) -> PrincipalChange& {
        PrincipalChange& one = changes.try_emplace(user, PrincipalChange{{user, std::nullopt, {}}}).first->second;
        if (const Result<void> named = auth::check_login_name(user); !named)
            one.failure = {Code::kUnacceptableCredential, named.error().detail()};
        else if (mechanism != kScramSha256 && mechanism != kScramSha512)
            one.failure = {Code::kUnsupportedSaslMechanism, "the mechanism is neither SCRAM-SHA-256 nor SCRAM-SHA-512"};
        else if (!seen.emplace(user, mechanism).second)
            one.failure = {Code::kDuplicateResource, "the request changes a credential twice"};
        return one;
    };
    for (const auto& asked : request.deletions)
        change_of(asked.name, asked.mechanism).change.add_dropped_scram(asked.mechanism == kScramSha256 ? 256 : 512);
    for (const auto& asked : request.upsertions) {
        PrincipalChange& one = change_of(asked.name, asked.mechanism);
        const std::string_view salt = as_text(asked.salt);
        const std::string_view salted = as_text(asked.salted_password);
        if (!one.failure && (asked.iterations < 4096 || asked.iterations > 16'384 || salt.empty() ||
                             salt.size() > 256 || salted.size() != (asked.mechanism == kScramSha256 ? 32u : 64u))) {
            one.failure = {Code::kUnacceptableCredential,
                           "a credential needs 4,096 to 16,384 iterations, a salt of 1 to 256 bytes, and a salted "
                           "password of its hash's size"};
        }
        if (one.failure) continue;
        one.added.scram.push_back(
            auth::ScramKeys::of_salted(hash_of_mechanism(asked.mechanism), salted,
                                       {std::string{salt}, static_cast<std::uint32_t>(asked.iterations)}));
    }
    co_await change_principals(exchange, changes);
    for (auto& outcome : response.results) put_failure(exchange, changes.at(outcome.user).failure, outcome);
    co_return response;
}

}  // namespace millrace::kafka::port
