// SPDX-License-Identifier: Apache-2.0
//
// Resources, and the rules that give a user permissions on them, in Pravega's syntax (docs/formats/users.md).
// Values and pure functions; any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "common/base/result.h"
#include "common/model/permission.h"

namespace millrace::auth {

// Pravega's schema registry keeps its data in this scope. It creates the tables "<scope>/<name>/0" itself, on the data
// port, and some of their names have a '#'.
inline constexpr std::string_view kRegistryScope = "_schemaregistry";

// A resource has escapes for these characters of a Kafka group's id or a transactional id, and for unprintable ones.
inline constexpr std::string_view kEscapedInIds = "/:%,;*\\^$|?+()[]{}";

// These functions do not check the names. A caller must refuse a name with '/' or ':', which could imitate another
// resource. A topic's resource has the topic's exact name, and not that of its stream.
std::string root_resource();                                                        // prn::/
std::string scope_resource(std::string_view scope);                                 // prn::/scope:S
std::string stream_resource(std::string_view scope, std::string_view stream);       // prn::/scope:S/stream:X
std::string reader_group_resource(std::string_view scope, std::string_view group);  // prn::/scope:S/reader-group:G
std::string table_resource(std::string_view scope, std::string_view table);         // prn::/scope:S/key-value-table:T
std::string transactional_id_resource(std::string_view scope, std::string_view id);

// The word of a rule, such as "READ". For kDescribe, it names a rule that suffices.
std::string_view permission_name(Permission permission);

enum class AclOperation : std::uint8_t;  // acl.h

struct Rule {
    std::string pattern;  // a resource in which '*' stands for any text, '/' included
    Permission permission = Permission::kNone;
    // Numbers the roles of a bearer token, whose rules follow the user's own. 0 for those.
    std::uint16_t role = 0;
    AclOperation acl{};  // set if the rule follows from a Kafka ACL

    // Parses "<pattern>,<permission>". kInvalidArgument says what is wrong.
    static Result<Rule> parse(std::string_view text);
    std::string to_string() const;
    // The pattern with its last name as resources spell it: a group's id has escapes.
    std::string as_resource() const;
    bool operator==(const Rule&) const = default;
};
using Rules = std::vector<Rule>;

// The topics "a_b" and "a.b" would both be the stream "a.b", so a stream's name does not tell which of them it is.
// kEither gives what the user would have on a fitting one. It suits only a check that an exact one follows.
enum class Spelling : std::uint8_t { kExact, kEither };

// Returns the permission of the first rule that matches the whole resource, or kNone. READ and APPEND add up, unless
// NONE stands between them. The permissions of roles add up too, unless the user's own rules say NONE.
Permission permission_on(const Rules& rules, std::string_view resource, Spelling spelling = Spelling::kExact);
// The same, but empty if no rule matches.
std::optional<Permission> stated_permission(const Rules& rules, std::string_view resource,
                                            Spelling spelling = Spelling::kExact);
// Whether the permission on this stream may depend on the exact name of its topic.
bool depends_on_spelling(const Rules& rules, std::string_view resource);

// Whether the user has READ_UPDATE on the resource, and has such a rule for a prefix of its name.
bool owns_by_prefix(const Rules& rules, std::string_view resource, Spelling spelling = Spelling::kExact);
// Whether the rules let their user treat this group as its own: by READ_UPDATE, or by READ from a rule that is not for
// all groups.
bool gives_group(const Rules& rules, std::string_view resource);
// Whether the rules allow creating a stream or topic with this exact name.
bool may_create_stream(const Rules& rules, std::string_view scope, std::string_view stream);
// Whether a rule names this transactional id, or gives the user other ids of its scope. Only the rules count then.
bool has_rules_for_id(const Rules& rules, std::string_view scope, std::string_view id);
// Whether the rule gives its user certain transactional ids. A rule for all ids keeps none from others.
bool reserves_ids(const Rule& rule);
// Whether `after` gives less than `before` on what any of their rules names.
bool withdraws(const Rules& before, const Rules& after);

// kInvalidArgument says why the rule cannot match what it names.
Result<void> check_can_match(const Rule& rule);

}  // namespace millrace::auth
