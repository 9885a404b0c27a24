// SPDX-License-Identifier: Apache-2.0
//
// A JSON Schema with its references resolved and its patterns compiled. It follows the drafts 4 to 2020-12, with the
// exceptions that docs/use/schemas.md lists. Thread rule: constant after load(), so any thread.
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "common/schema/schema.h"

namespace re2 {
class RE2;
}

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

class Documents {
public:
    Result<void> load(const Source& source);

    const Json& root() const { return documents_.back().json; }
    // Returns null if the schema has no "$ref".
    const Json* target_of(const Json& schema) const;
    // Names a part of the schema that validate() would have to ignore; empty if there is none.
    const std::string& unsupported() const { return unsupported_; }

    bool validate(const Json& schema, const Json& value, Walk& walk) const;

private:
    class Validator;
    struct Document {
        std::string name;
        Json json;
    };

    Result<void> scan(const Json& schema, const Document& document);
    Result<void> scan_keyword(const Json& keyword, const Document& document);
    Result<void> resolve(const Json& schema, const Document& document);
    void compile(const std::string& pattern);

    std::deque<Document> documents_;
    std::set<const Json*> scanned_;
    std::vector<std::pair<const Json*, const Document*>> unresolved_;
    std::map<std::pair<const Document*, std::string>, const Json*> anchors_;
    std::map<const Json*, const Json*> targets_;
    std::map<std::string, std::shared_ptr<const re2::RE2>> patterns_;
    bool refs_have_siblings_ = false;  // before the draft 2019-09, "$ref" hides the keywords beside it
    std::string unsupported_;
};

// Returns false, with the reason in the walk, if the writer allows a value that the reader refuses.
bool covers(const Documents& reader, const Documents& writer, Walk& walk);

}  // namespace millrace::schema::jsonschema
