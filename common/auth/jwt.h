// SPDX-License-Identifier: Apache-2.0
//
// The syntax that all tokens share: the compact form of a JWT (RFC 7519) and its JSON. Only this room's sources include
// this header. Pure functions; any thread.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include <nlohmann/json.hpp>

#include "common/base/result.h"
#include "common/runtime/clock.h"

namespace millrace::auth {

// The views point into the token.
struct JwtParts {
    std::string_view header;       // still encoded
    std::string_view payload;      // still encoded
    std::string_view signed_text;  // "<header>.<payload>"
    std::string signature;         // decoded
};
// Errors: kUnauthenticated.
Result<JwtParts> split_jwt(std::string_view token);

// Both return nothing unless the text is a JSON object that is nested at most 16 levels deep.
std::optional<nlohmann::json> parse_json_object(std::string_view text);
std::optional<nlohmann::json> decode_json_object(std::string_view base64url);

// Returns "" if the member is absent or not a string.
std::string_view text_member(const nlohmann::json& object, const char* name);
// Reads seconds since 1970. Returns nothing if the member is absent, not a number, negative or after the year 9999.
std::optional<WallTime> time_member(const nlohmann::json& object, const char* name);

}  // namespace millrace::auth
