// SPDX-License-Identifier: Apache-2.0
//
// Chooses events by one field of their JSON, such as "user.id=42" (docs/use/http.md). Values; any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "common/base/result.h"

namespace millrace::schema {
struct Json;
}

namespace millrace::server::events {

class FieldFilter {
public:
    // An empty text gives no filter. kInvalidArgument shows the syntax.
    static Result<std::optional<FieldFilter>> parse(std::string_view text);

    // False if the text is not JSON, or lacks the field.
    bool matches(std::string_view json) const;

private:
    enum class Test : std::uint8_t { kNotEqual, kAtMost, kAtLeast, kEqual, kLess, kGreater, kContains };

    bool matches(const schema::Json& json, std::size_t depth) const;
    bool passes(const schema::Json& value) const;

    std::vector<std::string> path_;
    Test test_ = Test::kEqual;
    std::string value_;
    bool is_quoted_ = false;  // only a string can match
};

}  // namespace millrace::server::events
