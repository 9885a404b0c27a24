// SPDX-License-Identifier: Apache-2.0
#include "cli/mirror/histories.h"

#include "cli/mirror/copy_calls.h"
#include "client/streams/histories.h"
#include "client/streams/stream_admin.h"

namespace millrace::mirror {

namespace {

// The source's history to which the copy's bytes belong, or 0.
std::uint32_t followed_history(const records::Histories& copy) {
    std::uint32_t id = 0;
    for (const records::EndedHistory& one : copy.ended()) {
        if (one.steps().empty()) id = one.id();
    }
    return id;
}

}  // namespace

Task<Result<void>> inherit_histories(Sides& sides, StreamName from, StreamName to) {
    client::ControllerClient& target = sides.target.controller;
    Result<records::Histories> ours = co_await client::fetch_histories(target, to);
    if (!ours) co_return std::move(ours).error().while_doing("the target");
    if (!ours->inherits()) co_return ok();
    Result<records::Histories> theirs = co_await client::fetch_histories(sides.source.controller, from);
    if (!theirs) co_return std::move(theirs).error().while_doing("the source");
    const std::uint32_t followed = followed_history(*ours);
    if (theirs->current() == 0 || theirs->current() == followed) co_return ok();

    MR_CO_TRY(const records::Copy copy, co_await describe_copy(target, to));
    client::StreamAdmin admin{sides.target};
    Position tail;
    if (followed != 0) {
        MR_CO_TRY(tail, co_await admin.tail(to));
        tail.history = followed;
    }
    if (!client::check_history("the mirror stream", *theirs, tail)) {
        // Another follower may have passed this check, and added events of the new history since.
        MR_CO_TRY(const records::Histories again, co_await client::fetch_histories(target, to));
        if (followed_history(again) != followed)
            co_return Error{ErrorCode::kVersionMismatch, "the mirror stream's history has changed"};
        co_return Error{
            ErrorCode::kFailedPrecondition,
            "the source was made anew or restored: it lacks events that the mirror stream has. " + begin_again(to)};
    }
    records::CopyRequest request;
    request.set_id(copy.id());
    request.set_change(records::CopyRequest::INHERIT);
    request.set_histories(theirs->SerializeAsString());
    MR_CO_TRY_VOID(co_await change_copy(target, to, std::move(request)));
    co_return ok();
}

}  // namespace millrace::mirror
