// SPDX-License-Identifier: Apache-2.0
#include "common/auth/rules.h"

#include <algorithm>
#include <array>
#include <bit>
#include <cctype>
#include <span>

#include "common/auth/acl.h"
#include "common/auth/crypto.h"
#include "common/auth/text.h"
#include "common/base/text.h"

namespace millrace::auth {
namespace {

constexpr std::size_t kMaxPatternBytes = 1024;
constexpr std::string_view kBeforeStream = "/stream:";
constexpr std::string_view kBeforeGroup = "/reader-group:";
constexpr std::string_view kBeforeId = "/transactional-id:";

// Returns the place behind `label`, or the end of the text.
std::size_t name_start(std::string_view text, std::string_view label) {
    const std::size_t at = text.find(label);
    return at == std::string_view::npos ? text.size() : at + label.size();
}

// A resource has escapes in a Kafka group's id and a transactional id, so that they cannot imitate another resource.
std::string with_escaped_group(std::string_view pattern) {
    std::string escaped{pattern.substr(0, std::min(name_start(pattern, kBeforeGroup), name_start(pattern, kBeforeId)))};
    const auto is_hex = [pattern](std::size_t at) { return at < pattern.size() && std::isxdigit(pattern[at]) != 0; };
    for (std::size_t at = escaped.size(); at < pattern.size(); ++at) {
        const char c = pattern[at];
        if (c == '%' && is_hex(at + 1) && is_hex(at + 2)) {
            for (const char part : pattern.substr(at, 3)) escaped += static_cast<char>(std::tolower(part));
            at += 2;
        } else {
            escaped += c == '/' ? "%2f" : c == ':' ? "%3a" : c == '%' ? "%25" : pattern.substr(at, 1);
        }
    }
    return escaped;
}

// How a pattern's dots match. With kOrUnderscore, '.' and '_' are one character in the name of a stream. Pravega reads
// a pattern as a regular expression, so kAnyCharacter also lets a dot match everything else.
enum class Dots : std::uint8_t { kLiteral, kOrUnderscore, kAnyCharacter };

bool is_dot_or_underscore(char c) { return c == '.' || c == '_'; }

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
    const auto spells_topic = [&] {
        return dots != Dots::kLiteral && is_dot_or_underscore(pattern[p]) && is_dot_or_underscore(resource[r]) &&
               r >= name_start(resource, kBeforeStream);
    };
    while (r < resource.size()) {
        if (p < pattern.size() && pattern[p] == '*') {
            after_star = ++p;
            star_reaches = r;
        } else if (p < pattern.size() && (character_matches(pattern, p, resource[r], dots) || spells_topic())) {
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

// Only one spelling of a name can exist, so a rule for a single stream may have either. Wildcards divide names among
// users, so "pay_*" must not reach "pay.roll". A denial covers as much as it can. In Kafka, an ACL has one spelling.
bool takes_either_spelling(const Rule& rule) {
    const std::size_t label = rule.pattern.find(kBeforeStream);
    return rule.permission == Permission::kNone ||
           (label != std::string::npos && rule.pattern.find('*', label) == std::string::npos &&
            rule.acl == AclOperation::kNone);
}

Dots dots_of(Spelling spelling) { return spelling == Spelling::kExact ? Dots::kLiteral : Dots::kOrUnderscore; }

bool rule_matches(const Rule& rule, std::string_view resource, Dots dots) {
    if (dots == Dots::kLiteral && takes_either_spelling(rule)) dots = Dots::kOrUnderscore;
    // Only streams take appends. A resource with a star is a pattern, which may stand for streams.
    if (rule.permission == Permission::kAppend && resource.find(kBeforeStream) == std::string_view::npos &&
        !resource.ends_with('*'))
        return false;
    return pattern_matches(rule.pattern, resource, dots) ||
           (resource.find('%') != std::string_view::npos &&
            pattern_matches(with_escaped_group(rule.pattern), resource, dots));
}

std::optional<Permission> first_match(std::span<const Rule> rules, std::string_view resource, Dots dots) {
    using enum Permission;
    const auto first =
        std::ranges::find_if(rules, [&](const Rule& rule) { return rule_matches(rule, resource, dots); });
    if (first == rules.end()) return std::nullopt;
    if (first->permission != kRead && first->permission != kAppend) return first->permission;
    const Permission other = first->permission == kRead ? kAppend : kRead;
    const auto second = std::find_if(first + 1, rules.end(), [&](const Rule& rule) {
        return (rule.permission == other || rule.permission == kNone) && rule_matches(rule, resource, dots);
    });
    return second != rules.end() && second->permission == other ? kReadAppend : first->permission;
}

// With Pravega's reading alone, a rule for the scope "a.b" would open the scope "a-b". With the literal reading alone,
// a restricting rule could cover less than it did in Pravega. The lower of both results avoids both faults.
std::optional<Permission> lower_reading(std::span<const Rule> rules, std::string_view resource, Spelling spelling) {
    const std::optional<Permission> wide = first_match(rules, resource, Dots::kAnyCharacter);
    if (!wide || wide == Permission::kNone) return wide;
    const std::optional<Permission> literal = first_match(rules, resource, dots_of(spelling));
    if (!literal || includes(*wide, *literal)) return literal;
    return includes(*literal, *wide) ? *wide : Permission::kNone;
}

bool is_for_prefix(const Rule& rule) {
    const std::string_view pattern = rule.pattern;
    const std::string_view name =
        pattern.substr(std::min(name_start(pattern, kBeforeStream), name_start(pattern, kBeforeGroup)));
    return rule.permission == Permission::kReadUpdate && name.ends_with('*') && !name.starts_with('*') &&
           !name.starts_with(".*");
}

// Returns a text that both patterns match, if both have a star and there is one.
std::optional<std::string> shared_by(std::string_view a, std::string_view b) {
    if (a.find('*') == a.npos || b.find('*') == b.npos) return std::nullopt;
    const auto head = [](std::string_view text) { return text.substr(0, text.find('*')); };
    const auto tail = [](std::string_view text) { return text.substr(text.rfind('*') + 1); };
    const std::string_view start = head(head(a).size() > head(b).size() ? a : b);
    const std::string_view end = tail(tail(a).size() > tail(b).size() ? a : b);
    std::string shared{start};
    for (const std::string_view one : {a, b}) {
        if (!start.starts_with(head(one)) || !end.ends_with(tail(one))) return std::nullopt;
        shared += one.substr(head(one).size(), one.size() - head(one).size() - tail(one).size());
    }
    return shared.append(end);
}

// In the form of a resource, a capital stands for the name of a scope (S), stream (X), table (T) or group (G).
bool fits_name(char capital, char c) {
    if (capital == 'G') return c != '/' && c != ':';
    return std::isalnum(c) != 0 || c == '.' || c == '-' || (c == '_' && capital != 'S') || (c == '#' && capital == 'T');
}

// Whether the pattern matches some resource of this form. REQUIRES: the form has fewer than 63 characters.
bool fits_form(std::string_view pattern, std::string_view form, Dots dots) {
    const std::uint64_t end = std::uint64_t{1} << form.size();
    std::uint64_t places = 1;  // bit i: the pattern so far can stand for the first i characters of the form
    for (std::size_t p = 0; p < pattern.size() && places != 0; ++p) {
        if (pattern[p] == '*') {
            places = 2 * end - (std::uint64_t{1} << std::countr_zero(places));
            continue;
        }
        const auto is_in_name = [&](char wanted) { return std::isupper(wanted) != 0 && fits_name(wanted, pattern[p]); };
        std::uint64_t next = 0;
        for (; places != 0; places &= places - 1) {
            const auto i = static_cast<std::size_t>(std::countr_zero(places));
            if (i > 0 && is_in_name(form[i - 1])) next |= std::uint64_t{1} << i;
            if (i < form.size() && (is_in_name(form[i]) || character_matches(pattern, p, form[i], dots)))
                next |= std::uint64_t{2} << i;
        }
        places = next;
    }
    return (places & end) != 0;
}

// `inside` is the form of what follows the scope's name.
bool fits_in_scope(const Rule& rule, std::string_view inside) {
    const std::string pattern = with_escaped_group(rule.pattern);
    const Dots dots = rule.permission == Permission::kNone ? Dots::kAnyCharacter : Dots::kLiteral;
    return fits_form(pattern, scope_resource("S").append(inside), dots) ||
           fits_form(pattern, scope_resource("_S").append(inside), dots);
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
std::string transactional_id_resource(std::string_view scope, std::string_view id) {
    return scope_resource(scope).append(kBeforeId).append(id);
}

std::string_view permission_name(Permission permission) {
    if (permission == Permission::kReadUpdate) return "READ_UPDATE";
    if (permission == Permission::kReadAppend) return "READ_APPEND";
    if (permission == Permission::kAppend) return "APPEND";
    return permission == Permission::kNone ? "NONE" : "READ";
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
    for (const Permission permission :
         {Permission::kNone, Permission::kAppend, Permission::kRead, Permission::kReadUpdate})
        if (trimmed(text) == permission_name(permission)) return Rule{std::string{pattern}, permission};
    return malformed("a rule must end with ',READ', ',APPEND', ',READ_UPDATE' or ',NONE'");
}

std::string Rule::to_string() const { return pattern + "," + std::string{permission_name(permission)}; }

std::string Rule::as_resource() const { return with_escaped_group(pattern); }

std::optional<Permission> stated_permission(const Rules& rules, std::string_view resource, Spelling spelling) {
    std::optional<Permission> sum;
    for (auto begin = rules.begin(); begin != rules.end();) {
        const auto end = std::find_if(begin, rules.end(), [&](const Rule& rule) { return rule.role != begin->role; });
        const std::optional<Permission> stated = lower_reading({begin, end}, resource, spelling);
        if (stated == Permission::kNone && begin->role == 0) return stated;
        if (stated) sum = sum_of(sum.value_or(Permission::kNone), *stated);
        begin = end;
    }
    return sum;
}

Permission permission_on(const Rules& rules, std::string_view resource, Spelling spelling) {
    return stated_permission(rules, resource, spelling).value_or(Permission::kNone);
}

bool depends_on_spelling(const Rules& rules, std::string_view resource) {
    // No name has a tilde, so only a wildcard matches it.
    std::string neither{resource};
    std::replace(neither.begin() + static_cast<std::ptrdiff_t>(name_start(resource, kBeforeStream)), neither.end(), '.',
                 '~');
    return neither != resource && std::ranges::any_of(rules, [&](const Rule& rule) {
               return !takes_either_spelling(rule) && rule_matches(rule, resource, Dots::kOrUnderscore) &&
                      !rule_matches(rule, neither, Dots::kLiteral);
           });
}

bool owns_by_prefix(const Rules& rules, std::string_view resource, Spelling spelling) {
    const auto names_it = [&](const Rule& rule) {
        return is_for_prefix(rule) && rule_matches(rule, resource, dots_of(spelling));
    };
    return std::ranges::any_of(rules, names_it) && permission_on(rules, resource, spelling) == Permission::kReadUpdate;
}

bool gives_group(const Rules& rules, std::string_view resource) {
    // No group's resource has a blank, so only a wildcard matches it.
    const std::string any_group = std::string{resource.substr(0, name_start(resource, kBeforeGroup))} + " ";
    const auto names_it = [&](const Rule& rule) {
        return includes(rule.permission, Permission::kRead) && rule_matches(rule, resource, Dots::kLiteral) &&
               !rule_matches(rule, any_group, Dots::kLiteral);
    };
    const Permission held = permission_on(rules, resource);
    return held == Permission::kReadUpdate ||
           (includes(held, Permission::kRead) && std::ranges::any_of(rules, names_it));
}

bool may_create_stream(const Rules& rules, std::string_view scope, std::string_view stream) {
    return permission_on(rules, scope_resource(scope)) == Permission::kReadUpdate ||
           owns_by_prefix(rules, stream_resource(scope, stream)) ||
           acl_allows(rules, AclOperation::kCreate, stream_resource(scope, stream));
}

bool has_rules_for_id(const Rules& rules, std::string_view scope, std::string_view id) {
    return std::ranges::any_of(rules, [&](const Rule& rule) {
        const std::size_t label = rule.pattern.find(kBeforeId.substr(1));
        if (label == std::string::npos) return false;
        if (rule.permission != Permission::kReadUpdate)
            return rule_matches(rule, transactional_id_resource(scope, id), Dots::kAnyCharacter);
        return pattern_matches(rule.pattern.substr(0, label), scope_resource(scope) + "/", Dots::kLiteral);
    });
}

bool reserves_ids(const Rule& rule) {
    const std::string_view id = std::string_view{rule.pattern}.substr(name_start(rule.pattern, kBeforeId.substr(1)));
    return rule.permission == Permission::kReadUpdate && id.find_first_not_of(".*") != std::string_view::npos;
}

bool withdraws(const Rules& before, const Rules& after) {
    if (before == after) return false;
    const auto loses = [&](const std::string& resource) {
        return std::ranges::any_of(std::array{Spelling::kExact, Spelling::kEither}, [&](Spelling spelling) {
            return !includes(permission_on(after, resource, spelling), permission_on(before, resource, spelling));
        });
    };
    std::vector<std::string> named;
    for (const Rule& rule : after) named.push_back(rule.as_resource());
    if (std::ranges::any_of(named, loses)) return true;
    for (const Rule& old : before) {
        const std::string resource = old.as_resource();
        if (loses(resource)) return true;
        // A weaker rule may take only the names that both match.
        for (std::size_t i = 0; i < after.size(); ++i) {
            if (includes(after[i].permission, old.permission)) continue;
            if (const auto shared = shared_by(resource, named[i]); shared && loses(*shared)) return true;
        }
    }
    return false;
}

Result<void> check_can_match(const Rule& rule) {
    const std::string_view stream = std::string_view{rule.pattern}.substr(name_start(rule.pattern, kBeforeStream));
    if (stream.starts_with("_RG") || stream.starts_with("_MARK") || stream.ends_with("_kvtable")) {
        return malformed(
            "an internal stream follows the rule of its reader group, stream or table, so name that. For a topic of "
            "this name, write '.' for each '_'");
    }
    const std::string escaped = with_escaped_group(rule.pattern);
    for (std::size_t at = escaped.find('%'); at != std::string::npos; at = escaped.find('%', at + 1)) {
        const std::string plain = decode_hex(escaped.substr(at + 1, 2)).value_or("");
        if (!plain.empty() && plain[0] > ' ' && plain[0] <= '~' && kEscapedInIds.find(plain) == std::string::npos)
            return malformed("the pattern can match nothing. Write '" + plain + "' without an escape, and '%' as %25");
    }
    if (rule.permission == Permission::kAppend && !fits_in_scope(rule, "/stream:X"))
        return malformed("APPEND applies only to streams and topics, and the pattern matches none");
    for (const std::string_view inside :
         {"/stream:X", "", "/reader-group:G", "/key-value-table:T", "/transactional-id:G"})
        if (fits_in_scope(rule, inside)) return ok();
    if (pattern_matches(rule.pattern, root_resource(), Dots::kLiteral)) return ok();
    return malformed(
        "the pattern can match nothing. A resource is 'prn::/' or 'prn::/scope:S', which may go on with '/stream:X' "
        "(also for a topic), '/reader-group:G', '/key-value-table:T' or '/transactional-id:I'. A scope's name "
        "consists of A-Z a-z 0-9 . -");
}

}  // namespace millrace::auth
