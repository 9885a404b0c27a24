// SPDX-License-Identifier: Apache-2.0
//
// One request as its route sees it, and the means to read it and to word the reply.
// Thread rule: the controller's executor.
#pragma once

#include <cstdint>
#include <limits>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include <nlohmann/json.hpp>

#include "client/client_core.h"
#include "common/auth/authenticator.h"
#include "common/http/http_server.h"
#include "common/runtime/permits.h"

namespace millrace::server {
class Review;
}

namespace millrace::server::rest {

using telemetry::HttpResponse;
using Json = nlohmann::ordered_json;
// An ordered_json finds a key in linear time, so a body with many keys would be slow to parse.
using Body = nlohmann::json;
using Answer = Task<Result<HttpResponse>>;

inline constexpr std::int64_t kAnyNumber = std::numeric_limits<std::int64_t>::max();

class NodeRecord;
class Sampler;
struct Transfer;

struct Call {
    // A client with the caller's credentials. It lasts for this request.
    client::ClientCore& client;
    // Work on users' schemas and events takes one of these, so that it never fills the blocking pool.
    Permits& schema_work;
    std::optional<auth::Identity> caller;  // empty with security off
    // The decoded parts of the path and of the query.
    std::map<std::string, std::string> path;
    std::map<std::string, std::string> query;
    Body body;                     // an object for POST and PUT
    Transfer* transfer = nullptr;  // set for the routes that move events
    Review* review = nullptr;      // set for the routes that take dry_run
    NodeRecord* node = nullptr;
    const Sampler* sampler = nullptr;  // null if sample-period-seconds is 0
    std::string peer{};

    const std::string& scope() const { return path.at("scope"); }
    StreamName stream() const { return {scope(), path.at("stream")}; }
    std::int64_t now_ms() const { return client.runtime.clock.wall_now().time_since_epoch().count(); }

    // Empty if the query lacks the parameter.
    std::string text(const std::string& name) const;
    // Without a `fallback`, the parameter is required.
    Result<std::int64_t> number(const std::string& name, std::int64_t min, std::int64_t max,
                                std::optional<std::int64_t> fallback) const;
};

// The functions that read a request fail with kInvalidArgument, and name the field.

Result<std::string> url_decoded(std::string_view text);
Result<std::map<std::string, std::string>> parse_query(std::string_view query);
// Refuses an object that has a key twice.
Result<Body> parse_body(const std::string& text);

// These refuse a name that is not among the words of `known`, because a misspelt one could switch a guarantee off or
// delete events. A field that is null counts as absent.
Result<void> check_query(const std::map<std::string, std::string>& query, std::string_view known);
Result<void> check_fields(const Body& object, const std::string& what, std::string_view known);

// Returns null if `object` lacks the field, or if the field is JSON's null.
const Body* field_of(const Body& object, const std::string& name);
Result<std::string> text_in(const Body& object, const std::string& name);
// Returns a string as it is, and other values as JSON. Writes 5.0 as 5, because some languages have only floats.
std::string plain_text_of(const Body& value);
// Like Pravega, these also accept digits in a string.
Result<std::int64_t> number_of(const Body& value, const std::string& name, std::int64_t min, std::int64_t max);
Result<std::int64_t> number_in(const Body& object, const std::string& name, std::int64_t min, std::int64_t max,
                               std::optional<std::int64_t> fallback);

Error bad_input(std::string why);
std::string header_of(const std::map<std::string, std::string>& headers, const std::string& name);

HttpResponse json_reply(const Json& json, int status = 200);
HttpResponse json_text_reply(std::string text, int status = 200);
HttpResponse error_reply(int status, const std::string& message);
HttpResponse error_reply(const Error& error);
inline HttpResponse no_content() { return {.status = 204, .body = {}}; }

}  // namespace millrace::server::rest
