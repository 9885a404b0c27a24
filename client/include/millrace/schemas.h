// SPDX-License-Identifier: Apache-2.0
//
// The schema registry of a scope, and the header with which an event names its schema (docs/use/schemas.md). The
// program encodes the values itself, with any library for their format.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "common/base/result.h"

namespace millrace {

enum class SchemaFormat : std::uint8_t { kAvro, kProtobuf, kJsonSchema };

struct RegisteredSchema {
    std::uint32_t id = 0;
    SchemaFormat format = SchemaFormat::kAvro;
    std::string text{};

    // Returns the event for an encoded value. With Protobuf, that is a value of the file's first message.
    std::string with_header(std::string_view value) const;
    // Returns the encoded value, as a part of `event`. kInvalidArgument: the event does not name this schema.
    Result<std::string_view> value_of(std::string_view event) const;
    // kInvalidArgument: the event has no header.
    static Result<std::uint32_t> id_of(std::string_view event);
};

// The subject for the events of a stream is "STREAM-value". Each call asks the server, so keep its result.
// Errors: kNotFound (the scope, the subject or the id).
class SchemaRegistry {
public:
    virtual ~SchemaRegistry() = default;

    // Adds the schema as the subject's next version, unless the subject has it already.
    // Errors: kInvalidArgument (it does not parse), kFailedPrecondition (it is incompatible, or the mode forbids it).
    virtual Result<RegisteredSchema> add(const std::string& scope, const std::string& subject, SchemaFormat format,
                                         const std::string& text) = 0;
    virtual Result<RegisteredSchema> newest(const std::string& scope, const std::string& subject) = 0;
    virtual Result<RegisteredSchema> find(const std::string& scope, std::uint32_t id) = 0;
};

}  // namespace millrace
