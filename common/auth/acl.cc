// SPDX-License-Identifier: Apache-2.0
#include "common/auth/acl.h"

#include <algorithm>
#include <array>
#include <functional>

#include "common/auth/crypto.h"
#include "common/auth/text.h"
#include "common/base/percent.h"
#include "common/base/text.h"
#include "common/model/segment_name.h"
#include "common/model/topic.h"

namespace millrace::auth {
namespace {

constexpr std::size_t kMaxAclNameBytes = 1024;
// Above the numbers of a token's roles.
constexpr std::uint16_t kRoleOfAcls = 0xFFFF;

// An ACL that Millrace takes, and the permission that it gives on every port.
struct AclKind {
    AclResource type;
    AclOperation operation;
    std::string_view words;
    Permission permission;
};

constexpr auto kAclKinds = [] {
    using enum AclResource;
    using O = AclOperation;
    using P = Permission;
    return std::to_array<AclKind>({
        {kTopic, O::kAll, "ALL,TOPIC", P::kReadUpdate},
        {kTopic, O::kRead, "READ,TOPIC", P::kRead},
        {kTopic, O::kWrite, "WRITE,TOPIC", P::kAppend},
        {kTopic, O::kCreate, "CREATE,TOPIC", P::kNone},
        {kTopic, O::kDescribe, "DESCRIBE,TOPIC", P::kDescribe},
        {kTopic, O::kDescribeConfigs, "DESCRIBE_CONFIGS,TOPIC", P::kNone},
        {kGroup, O::kAll, "ALL,GROUP", P::kReadUpdate},
        {kGroup, O::kRead, "READ,GROUP", P::kRead},
        {kGroup, O::kDescribe, "DESCRIBE,GROUP", P::kNone},
        {kCluster, O::kCreate, "CREATE,CLUSTER", P::kNone},
        {kCluster, O::kIdempotentWrite, "IDEMPOTENT_WRITE,CLUSTER", P::kNone},
        {kTransactionalId, O::kAll, "ALL,TRANSACTIONAL_ID", P::kReadUpdate},
        {kTransactionalId, O::kWrite, "WRITE,TRANSACTIONAL_ID", P::kReadUpdate},
        {kTransactionalId, O::kDescribe, "DESCRIBE,TRANSACTIONAL_ID", P::kRead},
    });
}();

const AclKind* acl_kind_of(const Acl& acl) {
    const auto found = std::ranges::find_if(
        kAclKinds, [&](const AclKind& kind) { return kind.type == acl.type && kind.operation == acl.operation; });
    return found == kAclKinds.end() ? nullptr : &*found;
}

std::string spelled_name_of(const Acl& acl) { return acl.name == "*" && !acl.is_prefix ? "*" : escaped_id(acl.name); }

std::string pattern_of(const Acl& acl) {
    const std::string name = spelled_name_of(acl) + (acl.is_prefix ? "*" : "");
    if (acl.type == AclResource::kGroup) return reader_group_resource(acl.scope, name);
    if (acl.type == AclResource::kTransactionalId) return transactional_id_resource(acl.scope, name);
    return stream_resource(acl.scope, acl.type == AclResource::kCluster ? "*" : name);
}

}  // namespace

std::string escaped_id(std::string_view id) {
    std::string text;
    for (const char c : id) {
        if (c > ' ' && c <= '~' && kEscapedInIds.find(c) == std::string_view::npos)
            text += c;
        else
            text += "%" + encode_hex({&c, 1});
    }
    return text;
}

Result<Acl> Acl::parse(std::string_view text) {
    const std::string_view given = text;
    Acl acl;
    acl.denies = take_until(text, ',') == "DENY";
    const auto kind = std::ranges::find_if(kAclKinds, [&](const AclKind& one) { return text.starts_with(one.words); });
    if (kind != kAclKinds.end()) {
        acl.type = kind->type;
        acl.operation = kind->operation;
        text.remove_prefix(std::min(kind->words.size() + 1, text.size()));
        acl.is_prefix = take_until(text, ',') == "PREFIXED";
        acl.scope = take_until(text, '/');
        acl.name = percent_decoded(text);
    }
    if (kind == kAclKinds.end() || acl.to_string() != given)
        return malformed("an ACL has the form 'ALLOW,READ,TOPIC,LITERAL,SCOPE/NAME'");
    MR_TRY_VOID(acl.check());
    return acl;
}

std::string Acl::to_string() const {
    return (denies ? "DENY," : "ALLOW,") + std::string{acl_kind_of(*this)->words} +
           (is_prefix ? ",PREFIXED," : ",LITERAL,") + scope + "/" + spelled_name_of(*this);
}

Result<void> Acl::check() const {
    if (acl_kind_of(*this) == nullptr) {
        std::vector<std::string> works;
        for (const AclKind& kind : kAclKinds)
            if (kind.type == type) works.emplace_back(kind.words.substr(0, kind.words.find(',')));
        if (works.empty()) return malformed("an ACL must name a topic, a group, a transactional id or the cluster");
        return malformed("on this kind of resource, Millrace takes only the operations " + join(works, ", ") +
                         (type == AclResource::kCluster ? ". For more, run 'millrace user grant --admin'" : ""));
    }
    if (denies && operation != AclOperation::kAll)
        return malformed("Millrace denies only ALL. Deny that, or allow only the other operations");
    if (!check_user_name("scope", scope)) return malformed("an ACL must name its scope without '*'");
    if (type == AclResource::kCluster && (name != "kafka-cluster" || is_prefix))
        return malformed("the cluster has the literal name kafka-cluster");
    if (name.empty() || name.size() > kMaxAclNameBytes) return malformed("an ACL's name must have 1 to 1,024 bytes");
    // As a pattern, this prefix would match every name.
    if (is_prefix && name == ".") return malformed("the prefix '.' is too short; add the next character");
    if (type == AclResource::kTopic && (is_prefix || name != "*") && !check_topic_name(is_prefix ? name + "x" : name))
        return malformed("no topic can have this name; for several topics, use a prefixed ACL or the literal name '*'");
    return ok();
}

void add_acl_rules(const std::vector<Acl>& acls, Rules& rules) {
    Rules grants;
    Rules last;
    for (const Acl& acl : acls) {
        if (acl.denies)
            rules.insert(rules.begin(), {pattern_of(acl), Permission::kNone, 0, AclOperation::kDeny});
        else
            grants.push_back({pattern_of(acl), acl_kind_of(acl)->permission, kRoleOfAcls, acl.operation});
        // READ_UPDATE on a topic would also give the free transactional ids, which Kafka does not.
        if (!acl.denies && acl.type == AclResource::kTopic && acl.operation == AclOperation::kAll)
            last.push_back(
                {transactional_id_resource(acl.scope, "*"), Permission::kNone, kRoleOfAcls, AclOperation::kDeny});
    }
    // The first match counts, so the strongest grant comes first.
    std::ranges::stable_sort(grants, std::greater{}, &Rule::permission);
    rules.insert(rules.end(), grants.begin(), grants.end());
    rules.insert(rules.end(), last.begin(), std::unique(last.begin(), last.end()));
}

bool acl_allows(const Rules& rules, AclOperation operation, std::string_view resource) {
    using enum AclOperation;
    const auto gives = [&](const Rule& rule) {
        const bool implies = rule.acl == kAll || (operation == kDescribe && (rule.acl == kRead || rule.acl == kWrite));
        return (rule.acl == operation || implies) &&
               stated_permission({{rule.pattern, Permission::kRead, 0, rule.acl}}, resource);
    };
    if (std::ranges::none_of(rules, gives)) return false;
    const Rules own{rules.begin(), std::ranges::find_if(rules, &Rule::role)};
    return stated_permission(own, resource) != Permission::kNone;
}

}  // namespace millrace::auth
