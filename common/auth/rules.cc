// SPDX-License-Identifier: Apache-2.0
#include "common/auth/rules.h"

#include <algorithm>

#include "common/auth/text.h"
#include "common/base/text.h"

namespace millrace::auth {
namespace {

constexpr std::size_t kMaxPatternBytes = 1024;

// Pravega reads a pattern as a regular expression, so there a dot matches any character.
enum class Dots : std::uint8_t { kLiteral, kAnyCharacter };

bool character_matches(std::string_view pattern, std::size_t at, char c, Dots dots) {
    if (pattern[at] != '.') return pattern[at] == c;
    if (c == '.' || dots == Dots::kAnyCharacter) return true;
    // The pattern ".*" in place of a whole name matches every name.
    return at > 0 && (pattern[at - 1] == ':' || pattern[at - 1] == '/') && pattern.substr(at).starts_with(".*");
}

// After a mismatch, only the latest star takes one more character. So the time is at most the product of the lengths.
bool pattern_matches(std::string_view pattern, std::string_view resource, Dots dots) {
    std::size_t p = 0;
    std::size_t r = 0;
    std::size_t after_star = std::string_view::npos;
    std::size_t star_reaches = 0;
    while (r < resource.size()) {
        if (p < pattern.size() && pattern[p] == '*') {
            after_star = ++p;
            star_reaches = r;
        } else if (p < pattern.size() && character_matches(pattern, p, resource[r], dots)) {
            ++p;
            ++r;
        } else if (after_star != std::string_view::npos) {
            p = after_star;
            r = ++star_reaches;
        } else {
            return false;
        }
    }
    return pattern.find_first_not_of('*', p) == std::string_view::npos;
}

Permission first_match(const Rules& rules, std::string_view resource, Dots dots) {
    for (const Rule& rule : rules)
        if (pattern_matches(rule.pattern, resource, dots)) return rule.permission;
    return Permission::kNone;
}

}  // namespace

std::string root_resource() { return "prn::/"; }
std::string scope_resource(std::string_view scope) { return root_resource().append("scope:").append(scope); }
std::string stream_resource(std::string_view scope, std::string_view stream) {
    return scope_resource(scope).append("/stream:").append(stream);
}
std::string reader_group_resource(std::string_view scope, std::string_view group) {
    return scope_resource(scope).append("/reader-group:").append(group);
}
std::string table_resource(std::string_view scope, std::string_view table) {
    return scope_resource(scope).append("/key-value-table:").append(table);
}

std::string_view permission_name(Permission permission) {
    if (permission == Permission::kReadUpdate) return "READ_UPDATE";
    return permission == Permission::kRead ? "READ" : "NONE";
}

// The errors do not quote the text: in a damaged line of the users file, it could be a hash.
Result<Rule> Rule::parse(std::string_view text) {
    const std::string_view pattern = trimmed(take_until(text, ','));
    if (!pattern.starts_with("prn::") && !pattern.starts_with("prn:*") && !pattern.starts_with("prn*"))
        return malformed("a rule must begin with 'prn::', as in 'prn::/scope:shop/*,READ'");
    if (pattern.size() > kMaxPatternBytes) return malformed("a rule's pattern must not be longer than 1,024 bytes");
    if (!std::ranges::all_of(pattern, [](char c) { return c > ' ' && c <= '~' && c != ';'; }))
        return malformed("a rule's pattern must consist of ASCII characters, without blanks or ';'");
    if (pattern.find_first_of("\\^$|?+()[]{}") != std::string_view::npos)
        return malformed("a rule's only wildcard is '*'; write several rules in place of a regular expression");
    for (const Permission permission : {Permission::kNone, Permission::kRead, Permission::kReadUpdate})
        if (trimmed(text) == permission_name(permission)) return Rule{std::string{pattern}, permission};
    return malformed("a rule must end with ',READ', ',READ_UPDATE' or ',NONE'");
}

std::string Rule::to_string() const { return pattern + "," + std::string{permission_name(permission)}; }

// With Pravega's reading alone, a rule for the scope "a.b" would open the scope "a-b". With the literal reading alone,
// a restricting rule could cover less than it did in Pravega. The lower of both results avoids both faults.
Permission permission_on(const Rules& rules, std::string_view resource) {
    return std::min(first_match(rules, resource, Dots::kLiteral), first_match(rules, resource, Dots::kAnyCharacter));
}

}  // namespace millrace::auth
