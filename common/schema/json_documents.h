// SPDX-License-Identifier: Apache-2.0
//
// A JSON Schema with its references resolved and its patterns collected. It follows the drafts 4 to 2020-12, with the
// exceptions that docs/use/schemas.md lists. Thread rule: constant after load(), so any thread.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "common/schema/json_patterns.h"
#include "common/schema/schema.h"

namespace millrace::schema::jsonschema {

// A set of these. kInteger and kFraction together are the type "number".
using TypeSet = unsigned;
inline constexpr TypeSet kNull = 1, kBoolean = 2, kInteger = 4, kFraction = 8, kString = 16, kArray = 32, kObject = 64;

TypeSet type_of(const Json& value);
// Returns the types that the keyword "type" allows.
TypeSet types_allowed(const Json& schema);
std::string type_names(TypeSet types);

// The keywords of one direction, "minimum" and "exclusiveMinimum" or their opposites, as one limit.
struct Bound {
    static std::optional<Bound> of(const Json& schema, bool upper);
    // Whether a value with this `other` limit stays within this one.
    bool admits(const Bound& other) const {
        return other.limit == limit ? !exclusive || other.exclusive : (other.limit < limit) == upper;
    }

    long double limit = 0;  // has all digits of a 64-bit integer
    bool exclusive = false;
    bool upper = false;
};
long double number_of(const Json& number);
bool is_multiple(const Json& number, const Json& of);

// The schemas of an array's first items, and of the others. Each may be null.
const Json* leading_items(const Json& schema);
const Json* other_items(const Json& schema);

// Resolves a URI reference against a base, which may be relative too (RFC 3986). Neither has a fragment.
std::string resolved_uri(std::string_view base, std::string_view reference);

class Documents {
public:
    // kLoose takes every schema that a registry may hold: it ignores nested $ids, and does not look into the keywords
    // unevaluatedProperties and unevaluatedItems.
    enum class Reading : std::uint8_t { kExact, kLoose };
    Result<void> load(const Source& source, Reading reading);

    const Json& root() const { return *root_; }
    // Whether this is an object of these documents in the place of a schema.
    bool has_schema(const Json& schema) const { return scanned_.contains(&schema); }
    // Returns null if the schema has no "$ref".
    const Json* target_of(const Json& schema) const;
    // Before the draft 2019-09, "$ref" hides the keywords beside it.
    bool is_only_ref(const Json& schema) const { return only_refs_.contains(&schema); }
    // Returns a keyword of the schema that validate() cannot apply, or null.
    const Json* obstacle_in(const Json& schema) const;
    // Names the keywords and patterns that validate() cannot apply.
    std::vector<std::string> obstacles() const;
    const Patterns& patterns() const { return patterns_; }
    // Equal for two sets of documents that have the same names and values.
    std::string comparable() const;

    // If the verdict depends on one of the obstacles(), this names it in `obstacle` and returns false.
    bool validate(const Json& schema, const Json& value, Walk& walk, std::string& obstacle) const;

private:
    class Validator;
    struct Document {
        std::string name;
        Json json;
    };
    // A document, or a schema inside one that has its own $id.
    struct Resource {
        const Json* top;
        std::string uri;
        std::string_view draft;  // the nearest $schema
    };

    Result<const Resource*> add_document(const Document& document, std::string_view draft);
    Result<const Resource*> add_resource(const Json& top, std::string_view base, std::string_view draft);
    Result<void> scan(const Json& schema, const Resource& outer);
    Result<void> scan_keyword(const Json& keyword, const Resource& resource);
    Result<const Resource*> resource_named(std::string_view name, const Resource& from);
    Result<void> resolve(const Json& schema, const Resource& from);

    Reading reading_ = Reading::kExact;
    std::deque<Document> documents_;
    const Json* root_ = nullptr;
    std::map<const Json*, Resource> resources_;
    std::map<std::string, const Resource*, std::less<>> by_uri_;
    std::set<const Json*> scanned_;
    std::set<const Json*> only_refs_;
    std::vector<std::pair<const Json*, const Resource*>> unresolved_;
    std::map<std::pair<const Resource*, std::string>, const Json*> anchors_;
    std::map<const Json*, const Json*> targets_;
    std::map<const Json*, const Json*> obstacles_;
    std::map<const Json*, std::set<std::string>> enums_;  // in the comparable form
    Patterns patterns_;
};

// Returns false, with the reason in the walk, if the writer allows a value that the reader refuses.
bool covers(const Documents& reader, const Documents& writer, Walk& walk);

}  // namespace millrace::schema::jsonschema
