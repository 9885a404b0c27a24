// SPDX-License-Identifier: Apache-2.0
//
// The calls that show the users file in Kafka's terms. Only `millrace user` changes that file, so the others refuse.
#include <algorithm>
#include <map>
#include <set>
#include <tuple>
#include <utility>

#include "common/base/percent.h"
#include "common/telemetry/audit.h"
#include "server/kafka/group_requests.h"
#include "server/kafka/handlers.h"

namespace millrace::kafka::port {
namespace {

// A request may have a million entries, and only this many get a text.
constexpr std::size_t kExplainedMax = 100;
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

std::set<AclRow> acl_rows_of(const auth::User& user, const std::string& scope) {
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

// Answers each entry of the request.
template <class Outcome>
Task<std::vector<Outcome>> refuse_user_change(Exchange& exchange, std::size_t count, std::string command) {
    const Caller& caller = exchange.caller();
    Failure failure{Code::kSecurityDisabled, kNoSecurity};
    if (caller.identity) {
        failure = {Code::kPolicyViolation,
                   "Millrace keeps its users in a file. Run 'millrace user " + command + "' on the server's machine"};
        audit::refused({std::string{caller.name()}, caller.credentials.peer,
                        std::string{to_string(exchange.header().call)}, caller.scope},
                       failure.message);
    }
    std::vector<Outcome> outcomes;
    if (!co_await exchange.reserve(count * 2 * sizeof(Outcome))) co_return outcomes;
    outcomes.resize(count, {.error_code = exchange.note(failure)});
    for (std::size_t i = 0; i < std::min(count, kExplainedMax); ++i) outcomes[i].error_message = failure.message;
    co_return outcomes;
}

}  // namespace

Task<DescribeAclsResponse> serve(Exchange& exchange, DescribeAclsRequest request) {
    if (!exchange.caller().identity)
        co_return DescribeAclsResponse{0, exchange.note({Code::kSecurityDisabled}), kNoSecurity};
    std::map<std::tuple<AclResource, std::string, AclPattern>, std::vector<DescribeAclsResponse::Acl>> found;
    std::size_t count = 0;
    const auto users = co_await visible_users(exchange);
    for (const auto& user : users) {
        const std::string principal =
            (user->may_log_in_with(auth::LoginMethod::kRole) ? "Group:" : "User:") + user->name;
        if (request.principal_filter && *request.principal_filter != principal) continue;
        for (const AclRow& row : acl_rows_of(*user, exchange.caller().scope)) {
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
    using Outcome = CreateAclsResponse::Outcome;
    co_return CreateAclsResponse{0, co_await refuse_user_change<Outcome>(exchange, request.creations.size(), "grant")};
}

Task<DeleteAclsResponse> serve(Exchange& exchange, DeleteAclsRequest request) {
    using Outcome = DeleteAclsResponse::Outcome;
    co_return DeleteAclsResponse{0, co_await refuse_user_change<Outcome>(exchange, request.filters.size(), "revoke")};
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
        const auto rounds = static_cast<std::int32_t>(user->scram.front().salt.rounds);
        response.results.push_back(
            {.user = user->name, .credential_infos = {{kScramSha256, rounds}, {kScramSha512, rounds}}});
    }
    for (const std::string& name : missing) response.results.push_back({name, Code::kResourceNotFound});
    co_return response;
}

Task<AlterUserScramCredentialsResponse> serve(Exchange& exchange, AlterUserScramCredentialsRequest request) {
    std::set<std::string_view> names;
    for (const auto& one : request.deletions) names.insert(one.name);
    for (const auto& one : request.upsertions) names.insert(one.name);
    auto outcomes = co_await refuse_user_change<AlterUserScramCredentialsResponse::Outcome>(exchange, names.size(),
                                                                                            "passwd --scram");
    auto name = names.begin();
    for (auto& outcome : outcomes) outcome.user = *name++;
    co_return AlterUserScramCredentialsResponse{0, std::move(outcomes)};
}

}  // namespace millrace::kafka::port
