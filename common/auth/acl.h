// SPDX-License-Identifier: Apache-2.0
//
// Kafka's ACLs, and the rules that follow from them (docs/operate/kafka-acls.md). A user's line keeps each ACL as it
// came, because provisioning tools read back what they have created. Values and pure functions; any thread.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "common/auth/rules.h"

namespace millrace::auth {

// Both have Kafka's numbers. In a Rule, kNone means that no ACL gave it, and kDeny that it allows nothing.
enum class AclResource : std::uint8_t { kTopic = 2, kGroup, kCluster, kTransactionalId };
enum class AclOperation : std::uint8_t {
    kNone,
    kDeny,
    kAll,
    kRead,
    kWrite,
    kCreate,
    kDescribe = 8,
    kDescribeConfigs = 10,
    kIdempotentWrite = 12,
};

struct Acl {
    std::string scope;
    AclResource type = AclResource::kTopic;
    std::string name;
    bool is_prefix = false;
    AclOperation operation = AclOperation::kAll;
    bool denies = false;

    // Reads "ALLOW,READ,TOPIC,LITERAL,SCOPE/NAME", and calls check().
    static Result<Acl> parse(std::string_view text);
    // REQUIRES: check() succeeds.
    std::string to_string() const;
    // kInvalidArgument names the nearest ACL that works.
    Result<void> check() const;
    bool operator==(const Acl&) const = default;
};

// Spells a Kafka group's id or a transactional id as a resource does.
std::string escaped_id(std::string_view id);

// ACLs have no order. So their denials go before the user's own rules, and their grants add to those as a role's do.
void add_acl_rules(const std::vector<Acl>& acls, Rules& rules);
// Whether an ACL among the rules gives the operation in Kafka's sense, and the user has no denial for the resource.
bool acl_allows(const Rules& rules, AclOperation operation, std::string_view resource);

}  // namespace millrace::auth
