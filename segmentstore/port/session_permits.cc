// SPDX-License-Identifier: Apache-2.0
//
// Checks requests against their tokens and against the limits of their scopes, and refuses them in the ways that
// clients understand. docs/internals/decisions/security.md#access-at-the-data-port explains these ways.
#include <utility>

#include "segmentstore/container/transient.h"
#include "segmentstore/port/access.h"
#include "segmentstore/port/session.h"

namespace millrace::segmentstore {

namespace {

// The Rust writer repeats a set-up with the same expired token for ever, unless it gets another answer.
constexpr std::size_t kExpiredSetUpsMax = 2;

// Without tokens, only the frame shows whether a controller may have sent it.
bool only_clients_send(wire::FrameType type, std::string_view segment) {
    using enum wire::FrameType;
    switch (type) {
        case kSetupAppend:
        case kReadSegment:
            return !limits::holds_watermarks(segment);
        case kCreateTransientSegment:
        case kMergeSegments:
        case kGetTableSegmentInfo:
        case kUpdateTableEntries:
        case kRemoveTableKeys:
        case kChangeTable:
        case kReadTable:
        case kReadTableKeys:
        case kReadTableEntries:
        case kReadTableEntriesDelta:
            return true;
        default:
            return false;
    }
}

}  // namespace

Result<Permit> Session::permit_for(wire::FrameType type, const std::string& segment, const std::string& token,
                                   std::span<const std::string> sources) {
    // This merge appends a large event. Any other source may hold events of others, and a merge deletes it.
    const bool ends_large_event =
        type == wire::FrameType::kMergeSegments && sources.size() == 1 && container::is_transient(sources.front());
    const wire::FrameType checked_as = ends_large_event ? wire::FrameType::kSetupAppend : type;
    Permit permit;
    bool is_limited = shared_.pressure.tenants != nullptr;
    if (shared_.options.tokens != nullptr) {
        MR_TRY(ConnectionAccess::Granted granted, access_.check(checked_as, segment, token));
        permit.until = granted.until;
        permit.is_users = !granted.holder->is_node();
        permit.holder = std::move(granted.holder);
        permit.may_create = granted.may_create;
        is_limited = is_limited && permit.is_users;
    } else {
        is_limited = is_limited && only_clients_send(type, segment);
    }
    if (is_limited) {
        MR_TRY(permit.tenant, limits_.join(segment, permit.until));
        permit.is_state = limits::holds_state(segment);
    }
    if (shared_.options.tokens == nullptr) return permit;
    access_.welcome(permit.until);
    for (const std::string& source : sources) {
        if (auto checked = access_.check(checked_as, source, token); !checked) return std::move(checked).error();
    }
    return permit;
}

bool Session::permit_early(wire::FrameType type, wire::RequestId request, const std::string& segment,
                           const std::string& token) {
    const Result<Permit> permit = permit_for(type, segment, token);
    if (!permit) refuse_request({request, segment}, permit.error());
    return permit.ok();
}

void Session::drop_expired(MonotonicTime now) {
    handler_.answer_expired_reads();
    far_.answer_expired_reads();
    limits_.leave_expired(now - ConnectionAccess::kGrace);
}

void Session::refuse_request(const Asked& asked, const Error& error) {
    if (!error.is(ErrorCode::kNoSpace)) return send_message(ConnectionAccess::refusal(asked.request, error));
    // The Rust client retries at once and for ever, so delay the refusal.
    late_.add([this, refusal = error_message(asked.request, asked.segment.substr(0, kMaxSegmentNameBytes),
                                             error.detail(), kIllegalArgument)] {
        send_message(refusal);
        // Otherwise a scope could fill the store with refused connections.
        if (!limits_.has_joined_any() && !in_use()) end_after_drain();
    });
}

bool Session::permit_writer(SessionWriter& writer, const wire::SetupAppend& message) {
    Result<Permit> permit = permit_for(wire::SetupAppend::kType, message.segment, message.delegation_token);
    // A new Rust writer panics if its set-up fails, so only an append makes a writer known as one without room.
    if (permit && permit->is_full() && shared_.store->writers_without_room.contains(as_text(message.writer_id.bytes)))
        permit = shared_.full_error(*permit);
    if (permit) {
        writer.permit = std::move(permit).value();
        return true;
    }
    writer.failed = true;
    const std::string frame =
        message.writer_id.to_string() + std::to_string(message.request_id) + message.segment + message.delegation_token;
    const bool is_stuck =
        permit.error().is(ErrorCode::kTimedOut) && shared_.store->expired_set_ups.add(frame) > kExpiredSetUpsMax;
    if (is_stuck) {
        late_.add([this, refusal = wrong_host({message.request_id, message.segment}, permit.error().detail())] {
            send_message(refusal);
        });
    } else {
        refuse_request({message.request_id, message.segment}, permit.error());
    }
    return false;
}

}  // namespace millrace::segmentstore
