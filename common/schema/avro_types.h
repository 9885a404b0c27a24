// SPDX-License-Identifier: Apache-2.0
//
// The types of an Avro schema, after the Avro specification 1.12. They never change once they are parsed.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "common/schema/json.h"
#include "common/schema/scalars.h"
#include "common/schema/walk.h"

namespace millrace::schema::avro {

enum class Kind : std::uint8_t {
    kNull,
    kBoolean,
    kInt,
    kLong,
    kFloat,
    kDouble,
    kBytes,
    kString,
    kRecord,
    kEnum,
    kFixed,
    kArray,
    kMap,
    kUnion,
};

struct Type;

struct Field {
    std::string name;
    std::vector<std::string> aliases;
    const Type* type = nullptr;
    const Json* fallback = nullptr;  // the default value, if there is one
};

struct Type {
    // The full name of a named type, or else the name of the kind.
    const std::string& title() const;
    std::string_view simple_name() const { return std::string_view{name}.substr(name.rfind('.') + 1); }

    Kind kind = Kind::kNull;
    std::string name;  // with its namespace; empty unless this is a record, an enum or a fixed
    std::set<std::string> aliases;
    std::vector<Field> fields;
    std::vector<std::string> symbols;
    std::map<std::string, std::size_t, std::less<>> index;  // of the fields or symbols, by name
    std::string fallback_symbol;
    std::vector<const Type*> inner;  // the branches of a union, or the one type in an array or a map
    std::size_t size = 0;            // of a fixed
    TimeForm time;
    std::size_t precision = 0;  // above 0 for a decimal
    std::size_t scale = 0;
};

class Types {
public:
    // Adds a schema and returns its type. It may use the names that earlier ones have defined.
    Result<const Type*> add(std::string_view text);
    const Json& last_document() const { return documents_.back(); }

private:
    Result<const Type*> parse(const Json& json, const std::string& space);
    Result<const Type*> find(const std::string& name, const std::string& space);
    Result<const Type*> parse_union(const Json& json, const std::string& space);
    Result<const Type*> parse_named(Kind kind, const Json& json, const std::string& space);
    Result<void> parse_field(Type& record, const Json& json, const std::string& space);
    Type& make(Kind kind);

    std::deque<Json> documents_;
    std::deque<Type> types_;
    std::map<std::string, const Type*> named_;
    Walk defaults_{kSchemaStepsMax};
};

// A schema writes default values in its own way: bytes as characters up to U+00FF, and logical types as their base.
enum class Notation : std::uint8_t { kEvent, kDefault };
// Appends the binary encoding of the value.
bool encode(const Type& type, const Json& value, Notation notation, Walk& walk, std::string& out);

}  // namespace millrace::schema::avro
