// SPDX-License-Identifier: Apache-2.0
#include "server/rest/transfer.h"

#include <algorithm>

#include "common/base/base64.h"
#include "common/base/text.h"
#include "common/telemetry/audit.h"

namespace millrace::server::rest {

Result<void> check_transfer(const Call& call, Permission permission) {
    const StreamName stream = call.stream();
    // The streams of reader groups and of the system have other permissions, and other contents than events.
    MR_TRY_VOID(check_user_name("scope", stream.scope));
    MR_TRY_VOID(check_user_name("stream", stream.stream));
    if (!call.caller) return ok();
    const std::string resource = auth::stream_resource(stream.scope, stream.stream);
    // The controller checks a topic's exact name, before it gives a token.
    if (call.caller->may(permission, resource, auth::Spelling::kEither)) return ok();
    const std::string user{call.caller->name()};
    const std::string why = call.caller->why_not(permission, resource);
    const char* const action = permission == Permission::kRead ? "readEvents" : "appendEvents";
    audit::refused({.user = user, .peer = call.peer, .action = action, .object = stream.to_string()}, why);
    return Error{ErrorCode::kPermissionDenied, (permission == Permission::kRead ? "cannot read " : "cannot write to ") +
                                                   stream.to_string() + ": " + why};
}

Result<std::string> key_in(const Call& call) {
    if (call.text("key_base64").empty()) return call.text("key");
    if (!call.text("key").empty()) return bad_input("key and key_base64 exclude each other");
    if (std::optional<std::string> key = from_base64(call.text("key_base64"))) return std::move(*key);
    return bad_input("key_base64 must be Base64 with padding. In a URL, write + as %2B");
}

Task<Result<void>> check_stores_keys(Call& call, std::string key) {
    if (key.empty()) co_return ok();
    MR_CO_TRY(const client::StreamKind kind, co_await call.client.controller.kind(call.stream()));
    if (!kind.topic.empty()) co_return ok();
    co_return bad_input(call.stream().to_string() +
                        " is no topic, so it stores no keys. Filter with contains or where");
}

Result<std::optional<SegmentId>> segment_in(const Call& call) {
    MR_TRY(const std::int64_t id, call.number("segment", 0, kAnyNumber, -1));
    return id < 0 ? std::nullopt : std::optional{SegmentId{id}};
}

Result<std::size_t> choice_in(const Call& call, const std::string& name,
                              std::initializer_list<std::string_view> words) {
    if (!call.query.contains(name)) return std::size_t{0};
    const auto* const found = std::ranges::find(words, call.text(name));
    if (found == words.end()) return bad_input(name + " must be one of " + join({words.begin(), words.end()}, ", "));
    return static_cast<std::size_t>(found - words.begin());
}

Result<bool> flag_in(const Call& call, const std::string& name) {
    const std::string word = lower_case(call.text(name));
    if (word == "true" || word == "false" || !call.query.contains(name)) return word == "true";
    return bad_input(name + " must be one of false, true");
}

Result<schema::Dialect> dialect_in(const Call& call, bool applies, const std::string& needs) {
    if (!applies && call.query.contains("dialect")) return bad_input("dialect has no effect without " + needs);
    MR_TRY(const std::size_t index, choice_in(call, "dialect", {"plain", "native"}));
    return index == 0 ? schema::Dialect::kPlain : schema::Dialect::kNative;
}

Result<bool> strips_length_in(const Call& call, bool decodes) {
    MR_TRY(const bool strips, flag_in(call, "strip_length"));
    if (strips && !decodes) return bad_input("strip_length has no effect without decode=true");
    return strips;
}

HttpResponse keep_event_source_trying(HttpResponse response, const std::string& last_event_id) {
    if (response.status != 429 && response.status < 500) return response;
    return {.content_type = std::string{kEventStreamType},
            .body = "retry: 1000\nevent: failure\nid: " + last_event_id + "\ndata: " + response.body + "\n"};
}

}  // namespace millrace::server::rest
