// SPDX-License-Identifier: Apache-2.0
//
// The routing key of `write --key-name`: a field of the event as it is stored, so all spellings of a value share a key.
// Thread rule: one thread. Lifetime: the schema outlives it.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "common/schema/events.h"

namespace millrace::cli {

class StoredKey {
public:
    // `field` is a name, a path such as "after.id", or several of them between commas.
    static Result<StoredKey> make(const schema::Schema& schema, std::string field);

    // Returns the characters of a string, or the JSON of another value. Of several fields, the first that is not null
    // counts. `input` is the value that became the `event`. kInvalidArgument: the event has none of the fields.
    Result<std::string> of(std::string_view event, const schema::Json& input);

private:
    Result<std::string> key_in_json(std::string_view json) const;
    std::optional<std::string_view> find(std::string_view json, std::string_view path) const;
    std::optional<std::string_view> member(std::string_view json, std::string_view name) const;

    schema::Decoder decoder_;
    std::string field_;
    schema::Format format_ = schema::Format::kAvro;
    std::string stored_;
};

}  // namespace millrace::cli
