// SPDX-License-Identifier: Apache-2.0
#include "server/rest/call.h"

#include <algorithm>
#include <cmath>

#include "common/base/percent.h"
#include "common/base/text.h"
#include "common/model/segment_words.h"
#include "common/schema/json.h"
#include "server/frontend/json_text.h"

namespace millrace::server::rest {
namespace {

constexpr int kBodyDepthMax = 16;

Result<std::int64_t> whole_number(std::string_view digits, const std::string& name, std::int64_t min,
                                  std::int64_t max) {
    const std::optional<std::int64_t> number = parse_number<std::int64_t>(digits);
    if (number && *number >= min && *number <= max) return *number;
    return bad_input(name + " must be a whole number from " + std::to_string(min) + " to " + std::to_string(max));
}

// Counts the members of all objects in the text. Returns nothing if it nests too deep.
std::optional<std::size_t> members_in_text(std::string_view json) {
    int depth = 0;
    std::size_t members = 0;
    bool in_string = false;
    for (std::size_t i = 0; i < json.size(); ++i) {
        const char c = json[i];
        if (c == '"') in_string = !in_string;
        if (c == '\\') ++i;
        if (!in_string && c == ':') ++members;
        if (!in_string && (c == '[' || c == '{') && ++depth > kBodyDepthMax) return std::nullopt;
        if (!in_string && (c == ']' || c == '}')) --depth;
    }
    return members;
}

std::size_t members_in_tree(const Body& value) {
    if (!value.is_structured()) return 0;
    std::size_t members = value.is_object() ? value.size() : 0;
    for (const Body& item : value) members += members_in_tree(item);
    return members;
}

Result<void> check_name(const std::string& name, std::string_view known, const std::string& refusal) {
    const std::vector<std::string_view> names = split(known, " ");
    if (std::ranges::count(names, name) > 0) return ok();
    return bad_input(refusal + " '" + name.substr(0, 100) + "'" +
                     (names.empty() ? "" : "; it takes " + join({names.begin(), names.end()}, ", ")));
}

int status_for(const Error& error) {
    switch (error.code()) {
        case ErrorCode::kInvalidArgument:
        case ErrorCode::kTooLarge:
            return 400;
        case ErrorCode::kUnauthenticated:
            return 401;
        case ErrorCode::kPermissionDenied:
            return 403;
        case ErrorCode::kNotFound:
            return 404;
        case ErrorCode::kAlreadyExists:
            return 409;
        case ErrorCode::kFailedPrecondition:
        case ErrorCode::kSealed:
        case ErrorCode::kTruncated:
            return 412;
        case ErrorCode::kUnsupported:  // a retry cannot succeed
            return 422;
        case ErrorCode::kNoSpace:  // a full disk, or a store's refusal for a tenant's limit
            return client::is_worth_retry(error) ? 503 : 429;
        case ErrorCode::kUnavailable:
        case ErrorCode::kClosed:
        case ErrorCode::kCancelled:
            return 503;
        case ErrorCode::kTimedOut:
            return 504;
        default:
            return 500;
    }
}

}  // namespace

std::string Call::text(const std::string& name) const { return header_of(query, name); }

Result<std::int64_t> Call::number(const std::string& name, std::int64_t min, std::int64_t max,
                                  std::optional<std::int64_t> fallback) const {
    if (query.contains(name)) return whole_number(text(name), name, min, max);
    if (fallback) return *fallback;
    return bad_input("the query lacks the parameter " + name);
}

Result<std::string> url_decoded(std::string_view text) {
    if (has_stray_percent(text)) return bad_input("a % in the URL must come before two hexadecimal digits");
    return percent_decoded(text);
}

Result<std::map<std::string, std::string>> parse_query(std::string_view query) {
    std::map<std::string, std::string> parameters;
    while (!query.empty()) {
        std::string pair{query.substr(0, query.find('&'))};
        query.remove_prefix(std::min(query.size(), pair.size() + 1));
        if (pair.empty()) continue;
        std::ranges::replace(pair, '+', ' ');
        const std::size_t equals = pair.find('=');
        MR_TRY(std::string name, url_decoded(pair.substr(0, equals)));
        MR_TRY(std::string value, url_decoded(equals == pair.npos ? "" : pair.substr(equals + 1)));
        if (parameters.try_emplace(name, value).first->second != value) {
            return bad_input("the query has two values for '" + name.substr(0, 100) + "'; give one");
        }
    }
    return parameters;
}

Result<Body> parse_body(const std::string& text) {
    const std::optional<std::size_t> members = members_in_text(text);
    if (!members) return bad_input("the body nests deeper than " + std::to_string(kBodyDepthMax) + " levels");
    try {
        Body body = Body::parse(text);
        if (!body.is_object()) return bad_input("the body must be a JSON object");
        // The library keeps only the last value of a key. Our slower parser refuses the text, and names the key.
        if (members_in_tree(body) != *members) MR_TRY_VOID(schema::Json::parse(text));
        return Result<Body>{std::move(body)};
    } catch (const Body::exception& error) {
        // The library's text begins with its own code in brackets, and may quote the whole body.
        const std::string_view why = error.what();
        return bad_input("the body is not JSON:" + std::string{why.substr(why.find(']') + 1, 300)});
    }
}

Result<void> check_query(const std::map<std::string, std::string>& query, std::string_view known) {
    for (const auto& [name, value] : query) MR_TRY_VOID(check_name(name, known, "this route has no parameter"));
    return ok();
}

Result<void> check_fields(const Body& object, const std::string& what, std::string_view known) {
    if (!object.is_object()) return bad_input(what + " must be an object");
    for (const auto& item : object.items()) {
        if (!item.value().is_null()) MR_TRY_VOID(check_name(item.key(), known, what + " cannot have the field"));
    }
    return ok();
}

const Body* field_of(const Body& object, const std::string& name) {
    const auto found = object.find(name);
    return found == object.end() || found->is_null() ? nullptr : &*found;
}

Result<std::string> text_in(const Body& object, const std::string& name) {
    const Body* const value = field_of(object, name);
    if (value == nullptr || !value->is_string()) return bad_input("the body needs the string " + name);
    return value->get<std::string>();
}

std::string plain_text_of(const Body& value) {
    if (value.is_string()) return value.get<std::string>();
    // A double beyond 2^53 may not be the number that was sent.
    const double real = value.is_number_float() ? value.get<double>() : 0.5;
    if (std::trunc(real) == real && std::abs(real) < 0x1p53) return std::to_string(static_cast<std::int64_t>(real));
    return value.dump();
}

Result<std::int64_t> number_of(const Body& value, const std::string& name, std::int64_t min, std::int64_t max) {
    return whole_number(plain_text_of(value), name, min, max);
}

Result<std::int64_t> number_in(const Body& object, const std::string& name, std::int64_t min, std::int64_t max,
                               std::optional<std::int64_t> fallback) {
    if (const Body* const value = field_of(object, name)) return number_of(*value, name, min, max);
    if (fallback) return *fallback;
    return bad_input("the body needs the number " + name);
}

Error bad_input(std::string why) { return {ErrorCode::kInvalidArgument, std::move(why)}; }

std::string header_of(const std::map<std::string, std::string>& headers, const std::string& name) {
    const auto found = headers.find(name);
    return found == headers.end() ? "" : found->second;
}

HttpResponse json_reply(const Json& json, int status) { return json_text_reply(json_text(json), status); }

HttpResponse json_text_reply(std::string text, int status) {
    return {.status = status, .content_type = "application/json", .body = std::move(text) + "\n"};
}

HttpResponse error_reply(int status, const std::string& message) {
    HttpResponse response = json_reply({{"message", respell_segments(message)}}, status);
    if (status == 429 || status == 503) response.headers.emplace_back("Retry-After", "1");
    return response;
}

HttpResponse error_reply(const Error& error) { return error_reply(status_for(error), error.detail()); }

}  // namespace millrace::server::rest
