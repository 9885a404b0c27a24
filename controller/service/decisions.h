// SPDX-License-Identifier: Apache-2.0
//
// Helpers for optimistic updates of a stream. A call reads the record, decides, and stores the result only if the
// record is unchanged; otherwise it retries. Pure; any thread.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <utility>

#include "controller/service/protocol.h"
#include "controller/store/stream_store.h"
#include "proto/controller/ticket.h"

namespace millrace::controller::service {

using records::StreamRecord;
using Intent = store::StreamStore::Intent;

// The maximum number of attempts when the record keeps changing.
inline constexpr int kStreamAttempts = 16;

// Whether to retry. Never retry a change of unknown fate: it may have been applied and then undone by another caller.
inline bool decide_again(const Error& error) {
    return error.fate() != Fate::kUnknown && (error.is(ErrorCode::kVersionMismatch) || error.is(ErrorCode::kNotFound));
}

// What Service::change_stream() does with a stream that it has loaded. The members apply in their order.
struct Decision {
    std::optional<StreamRecord> record{};  // replaces the stream's record, unless that has changed since the load
    Intent intent = Intent::kBegins;
    std::function<void()> on_stored{};
    bool waits = false;           // for the stream's workflow
    bool repeats = false;         // loads the stream and decides again
    std::optional<Error> lost{};  // the race that makes it repeat
    bool is_the_change = true;    // false if the record only clears the way for what the caller has asked
    bool is_in_force = false;     // the caller's change succeeds without a write

    static Decision done() { return {}; }
    // For a change that a later one can undo. The stream notes the ticket, so that a late request does not undo that.
    static Decision unchanged() { return {.is_in_force = true}; }
    static Decision again() { return {.repeats = true}; }
    // A stream runs one change at a time. The running one may come from an earlier attempt of the same call.
    static Decision wait() { return {.waits = true, .repeats = true}; }
    // Ends the call when the workflow for the record's intent has ended.
    static Decision run(StreamRecord now) { return {.record = std::move(now), .waits = true}; }
    // For a failed write that the decision has made itself.
    static Result<Decision> after(Error error) {
        if (!decide_again(error)) return error;
        return Decision{.repeats = true, .lost = std::move(error)};
    }
};

// The argument's only error is kNotFound.
using Decide = std::function<Task<Result<Decision>>(const Result<store::StoredStream>&)>;

// What Service::change_stream() needs to carry a request out at most once, and only on the stream that its caller saw.
struct Once {
    proto::Ticket ticket = 0;
    // Fills in the reply if the stream has the change already. The default reply of Pravega's calls means success.
    std::function<void(const StreamRecord&)> answer_repeat{};
    // `Decide` recognizes the call's earlier steps itself, so it also gets a repeat.
    bool resumes = false;
    // The call ends where it would store a record. `Decide` must itself leave out any other effect.
    bool is_dry_run = false;

    static Once of(const auto& request) { return {.ticket = request.ticket(), .is_dry_run = request.dry_run()}; }
    static Once resuming(const auto& request) {
        return {.ticket = request.ticket(), .resumes = true, .is_dry_run = request.dry_run()};
    }
};

bool has_change_of(const StreamRecord& record, const auto& request) {
    return std::ranges::count(record.tickets(), request.ticket()) > 0;
}

inline Error gave_up(const StreamName& name, const std::optional<Error>& last) {
    std::string detail = "stream '" + name.to_string() + "' could not be changed";
    if (last) detail += ": " + last->to_string();
    return {ErrorCode::kUnavailable, std::move(detail), Fate::kUnknown};
}

inline std::string too_many(const StreamName& name, std::size_t segments) {
    return "stream '" + name.to_string() + "' would have " + std::to_string(segments) +
           " segments; lists of more than " + std::to_string(max_segments(name)) +
           " do not fit a reply with names this long";
}

// Whether a change is in progress. A stream runs only one at a time.
inline bool busy(const StreamRecord& record) {
    return record.state() == StreamRecord::CREATING || record.intent_case() != StreamRecord::INTENT_NOT_SET;
}

}  // namespace millrace::controller::service
