// SPDX-License-Identifier: Apache-2.0
//
// A schema under test. Each call returns its result or the text of its error.
#pragma once

#include <memory>
#include <stdexcept>
#include <string>

#include "common/schema/schema.h"

namespace millrace::schema {

struct Trial {
    // Throws for a schema that does not parse.
    explicit Trial(const Source& source) {
        auto parsed = Schema::parse(source);
        if (!parsed) throw std::runtime_error{parsed.error().detail() + " in " + source.text};
        schema = *parsed;
    }

    Result<std::string> body(const std::string& json, Dialect dialect = Dialect::kPlain,
                             std::string_view message = "") const {
        MR_TRY(const Json value, Json::parse(json));
        std::string bytes;
        MR_TRY_VOID(schema->encode(value, message, bytes, dialect));
        return bytes;
    }

    std::string printed(const Result<std::string>& bytes, Dialect dialect = Dialect::kPlain) const {
        if (!bytes) return bytes.error().detail();
        std::string text;
        const Result<void> done = schema->decoder_for(*schema, dialect).value()(*bytes, text);
        return done ? text : "undecoded: " + done.error().detail();
    }

    // Returns "" if this schema can read all events of the writer.
    std::string conflict_with(const Trial& writer) const {
        Walk walk{kSchemaStepsMax};
        const auto found = schema->conflicts_with(*writer.schema, walk);
        return !found ? found.error().detail() : found->empty() ? "" : found->front();
    }

    std::shared_ptr<const Schema> schema;
};

inline std::string repeated(int count, const std::string& part) {
    std::string text;
    while (count-- > 0) text += part;
    return text;
}

}  // namespace millrace::schema
