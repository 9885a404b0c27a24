// SPDX-License-Identifier: Apache-2.0
//
// The parts of a request that only the routes for events have (docs/use/http.md).
// Thread rule: the controller's executor.
#pragma once

#include <initializer_list>

#include "server/events/event_json.h"
#include "server/events/sessions.h"
#include "server/rest/admission.h"
#include "server/rest/call.h"
#include "server/rest/followers.h"

namespace millrace::server::rest {

struct Transfer {
    events::Lease lease;  // of the call's client
    Followers& followers;
    Pace pace;
    Admission::Ticket* ticket = nullptr;  // valid until the route returns
    // Checks the request's credentials again. Empty with security off.
    std::function<Task<Result<auth::Identity>>()> log_in;
    std::string body;
    std::string content_type;
    std::string last_event_id;
    MonotonicTime ends_at;
    std::chrono::nanoseconds time{};  // from the route's start to `ends_at`
    // Whether no reply would reach the client any more. Valid until the route returns.
    std::function<bool()> has_client_left{};
};

// How long a request retries a busy controller or an unreachable segment store.
inline constexpr std::chrono::seconds kRetryTime{5};

inline constexpr std::string_view kEventStreamType = "text/event-stream; charset=utf-8";

// Checks the names and the permission, which a session's token may outlast.
Result<void> check_transfer(const Call& call, Permission permission);
// Returns the index of the parameter's value among `words`, or 0 if the query lacks it.
Result<std::size_t> choice_in(const Call& call, const std::string& name, std::initializer_list<std::string_view> words);
// Takes true and false in any case, because Python writes True.
Result<bool> flag_in(const Call& call, const std::string& name);
// The parameter `segment`, if the query has it.
Result<std::optional<SegmentId>> segment_in(const Call& call);
// The key that a read looks for, or "" for any.
Result<std::string> key_in(const Call& call);
// Refuses a key on a stream that stores none, because the reply would claim that the key has no events.
Task<Result<void>> check_stores_keys(Call& call, std::string key);
// `applies`: the request encodes or decodes, which the parameter `needs` asks for.
Result<schema::Dialect> dialect_in(const Call& call, bool applies, const std::string& needs);
// The parameter `strip_length`, which only a request that decodes may have.
Result<bool> strips_length_in(const Call& call, bool decodes);
// How long a take may wait for records.
Result<std::chrono::nanoseconds> wait_in(const std::map<std::string, std::string>& query);
// The form in which the request wants its events.
Result<events::EventView> view_of(const Call& call);
// The memory for an event and its JSON.
std::size_t bytes_to_show(const events::StoredEvent& event);

// An EventSource gives up for good at any status but 200. So this turns a refusal that will pass into a short stream.
HttpResponse keep_event_source_trying(HttpResponse response, const std::string& last_event_id);

}  // namespace millrace::server::rest
