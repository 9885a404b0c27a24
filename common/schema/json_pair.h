// SPDX-License-Identifier: Apache-2.0
//
// Two JSON Schemas under comparison. It answers simple questions about the parts of either one, and charges the walk
// for them. Thread rule: one thread at a time.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "common/schema/json_documents.h"

namespace millrace::schema::jsonschema {

using Schemas = std::vector<const Json*>;

class SchemaPair {
public:
    SchemaPair(const Documents& readers, const Documents& writers, Walk& walk)
        : readers_{readers}, writers_{writers}, walk_{walk} {}

    const Documents& owner(const Json& schema) const { return readers_.has_schema(schema) ? readers_ : writers_; }

    // Whether two schemas, or lists or maps of them, have the same rules behind all references. Each may be null.
    bool same(const Json* a, const Json* b);
    bool same_values(const Json& a, const Json& b);
    // These two return nothing if the answer depends on a keyword or a pattern that Millrace cannot apply.
    std::optional<bool> accepts(const Json& schema, const Json& value);
    std::optional<bool> matches(const Json& schema, const std::string& pattern, const std::string& name);

    // Appends the schema and those that its $ref and allOf apply to the same value, unless `parts` has them.
    void add_parts(const Json* schema, Schemas& parts);
    // Returns the members or items of a keyword.
    const std::vector<Json>& items_at(const Json& schema, std::string_view keyword);

private:
    using Nodes = std::pair<const Json*, const Json*>;

    // Compares all but the objects and arrays inside the two nodes, and lists those.
    bool same_on_top(const Json& a, const Json& b, std::vector<Nodes>& inner);
    void pay_for_patterns(const Documents& documents);

    const Documents& readers_;
    const Documents& writers_;
    Walk& walk_;
    std::map<Nodes, bool> same_;
    std::optional<bool> all_same_;
    std::set<const Documents*> paid_;
    const std::vector<Json> no_items_;
};

}  // namespace millrace::schema::jsonschema
