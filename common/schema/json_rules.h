// SPDX-License-Identifier: Apache-2.0
//
// Proves that one JSON Schema allows all values of another. An exact answer takes exponential time, so the proof may
// fail for a harmless change, and then names the keyword. It never succeeds for a harmful one: it meets every keyword
// of the reader, and may only overlook keywords of the writer. json_rules.cc has the logic, and json_members.cc the
// rules for arrays and objects. Thread rule: one thread at a time.
#pragma once

#include <algorithm>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "common/schema/json_pair.h"

namespace millrace::schema::jsonschema {

// The values of one type that the writer allows in one case of a proof.
struct Written {
    template <class Test>
    bool any_part(Test test) const {
        return std::ranges::any_of(parts, [&](const Json* part) { return test(*part); });
    }

    TypeSet type = 0;
    Schemas parts{};     // the values fit all of these
    Schemas excluded{};  // and none of these
    Schemas choices{};   // the keywords anyOf and oneOf of the parts, which the proof may split into further cases
};

// Each function that returns false leaves the reason in the walk.
class Coverage {
public:
    Coverage(const Documents& readers, const Documents& writers, Walk& walk)
        : pair_{readers, writers, walk}, walk_{walk} {}

    // Whether the reader takes each value that fits all `writers`. A null schema allows everything.
    bool covers(const Json* reader, Schemas writers);

private:
    Written with(Written written, const Json* schema);
    bool holds(const Json* reader, const Written& written);
    bool holds_for_values(const Json& reader, const Written& written, const std::vector<const Json*>& values);
    bool holds_by_cases(const Json& reader, const Written& written, const Json& choice);
    bool holds_by_keywords(const Json& reader, const Written& written);
    bool holds_for_choice(const Json& reader, const Written& written, std::string_view keyword);
    bool holds_for_condition(const Json& reader, const Written& written);
    bool holds_for_type(const Json& reader, const Written& written);
    bool holds_for_numbers(const Json& reader, const Written& written);
    bool holds_for_counts(const Json& reader, const Written& written, const std::string& what);
    // Whether no value is left. It looks `depth` levels into required properties.
    bool is_empty(const Written& written, int depth);
    bool allows_nothing(const Schemas& schemas, int depth);
    bool has_same(const Json& reader, const Written& written, std::string_view keyword);
    bool stricter(std::string_view keyword);

    bool holds_for_arrays(const Json& reader, const Written& written);
    bool holds_for_contains(const Json& reader, const Written& written);
    bool holds_for_objects(const Json& reader, const Written& written);
    bool holds_for_names(const Json& reader, const Written& written);
    bool holds_for_dependencies(const Json& reader, const Written& written);
    bool holds_for_unevaluated(const Json& reader, const Written& written);

    // A rule of the writer for the members or items that none of the `holders` describes.
    struct Rest {
        const Json* rule;
        Schemas holders;
    };
    std::vector<Rest> rests_of(const Written& written, const Schemas& same_conditions = {});
    // `rule_at` gives the same rule for all indexes from `leading` on.
    bool covers_items(const std::function<const Json*(std::size_t)>& rule_at, std::size_t leading,
                      const Written& written, const std::vector<Rest>& rests);
    // Returns the schemas that may apply to the same value as this one.
    Schemas reach_of(const Json& schema, const Written& written, const Schemas& skipped);
    // Appends the rules of the schema for a member, without its additionalProperties. Returns whether it has any, or
    // nothing if a pattern leaves that in doubt. With `doubtful`, it appends the rules of such patterns too.
    std::optional<bool> add_rules(const Json& schema, const std::string& name, Schemas& rules, bool doubtful);
    Schemas rules_for(const std::string& name, const Written& written, const std::vector<Rest>& rests);
    std::set<std::string> names_in(const Schemas& schemas, const std::vector<Rest>& rests);
    // Considers the members that no schema names. They match `pattern` unless it is null, and no pattern of
    // `unmatched`.
    bool covers_unnamed(const Json* rule, const Json* pattern, const Schemas& unmatched, const Written& written,
                        const std::vector<Rest>& rests);
    std::set<std::string_view> required_by(const Written& written);

    using Claim = std::pair<const Json*, Schemas>;

    SchemaPair pair_;
    Walk& walk_;
    std::set<Claim> assumed_;
    std::vector<std::set<Claim>::iterator> order_;
    std::map<Claim, Walk::Fault> refuted_;
};

}  // namespace millrace::schema::jsonschema
