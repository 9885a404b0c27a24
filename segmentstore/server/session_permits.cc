// SPDX-License-Identifier: Apache-2.0
//
// Checks requests against their tokens and against the limits of their scopes, and refuses them in the ways that
// clients understand. docs/internals/decisions/data-port-access.md explains these ways.
#include <algorithm>
#include <utility>

#include "segmentstore/container/transient.h"
#include "segmentstore/server/access.h"
#include "segmentstore/server/session.h"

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
    Permit permit;
    bool is_limited = shared_.tenants != nullptr;
    if (shared_.tokens != nullptr) {
        MR_TRY(const ConnectionAccess::Granted granted, access_.check(type, segment, token));
        permit.until = granted.until;
        permit.is_users = !granted.is_node;
        is_limited = is_limited && permit.is_users;
    } else {
        is_limited = is_limited && only_clients_send(type, segment);
    }
    if (is_limited) {
        MR_TRY(permit.tenant, limits_.join(segment, permit.until));
        permit.is_state = limits::holds_state(segment);
    }
    if (shared_.tokens == nullptr) return permit;
    access_.welcome(permit.until);
    for (const std::string& source : sources) {
        if (auto checked = access_.check(type, source, token); !checked) return std::move(checked).error();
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
    reads_.answer_expired(now);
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

Error Session::full_error(const Permit& permit) {
    return {ErrorCode::kNoSpace, shared_.tenants->note_refusal(*permit.tenant, limits::Limit::kStored)};
}

bool Session::permit_writer(SessionWriter& writer, const wire::SetupAppend& message) {
    Result<Permit> permit = permit_for(wire::SetupAppend::kType, message.segment, message.delegation_token);
    // A new Rust writer panics if its set-up fails, so only an append makes a writer known as one without room.
    if (permit && permit->is_full() && shared_.store->writers_without_room.contains(as_text(message.writer_id.bytes)))
        permit = full_error(*permit);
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
        late_.add([this, segment = message.segment, request = message.request_id, why = permit.error().detail()] {
            send_wrong_host(segment, request, why.c_str());
        });
    } else {
        refuse_request({message.request_id, message.segment}, permit.error());
    }
    return false;
}

// The Rust writer ignores every refusal except WrongHost, and after an ErrorMessage the Java writer waits for ever.
// WrongHost makes both set up again.
void Session::refuse_append(const std::shared_ptr<SessionWriter>& writer, const Stored& stored) {
    const std::string& segment = writer->set_up->segment;
    const wire::RequestId request = stored.first_request;
    const bool is_single_request = stored.expected_offset && !stored.may_be_several;
    const bool has_expired = writer->permit.has_expired(shared_.runtime.clock);
    const Error error = has_expired ? access_.expired() : full_error(writer->permit);
    ByteBuffer frames;
    if (has_expired) {
        wire::encode(ConnectionAccess::refusal(request, error), frames);
    } else if (is_single_request) {
        // As after a failed condition, the writer may go on.
        return refuse_request({request, segment}, error);
    } else if (container::is_transient(segment)) {
        // The part of the event that has arrived must not keep the scope full.
        writer->failed = true;
        refuse_request({request, segment}, error);
        return abandon_transient(segment);
    } else {
        shared_.store->writers_without_room.add(as_text(writer->set_up->id.bytes));
    }
    if (!is_single_request) wire::encode(wire::WrongHost{request, segment, "", error.detail()}, frames);
    writer->failed = true;
    reply_later(writer->container, {}, std::move(frames), request, segment, writer, false, nullptr);
}

void Session::wait(Waiting request, HeldRequests::Answer answer) {
    if (request.is_paid) return held_.hold(request.type, request.place, request.bytes, std::move(answer));
    limits_.delay(request.type, request.permit, request.cost, request.bytes,
                  [this, type = request.type, place = request.place, bytes = request.bytes,
                   answer = std::move(answer)]() mutable {
                      if (held_.has_to_wait(type, place))
                          held_.hold(type, place, bytes, std::move(answer));
                      else
                          answer(false);
                  });
}

std::size_t Session::read_limit(const wire::ReadSegment& message, const Permit& permit) {
    std::uint64_t most = kMaxReadBytes;
    // Small replies let the readers of a scope take turns.
    if (permit.tenant) most = std::clamp<std::uint64_t>(permit.budget().read_per_second() / 8, 1024, most);
    return static_cast<std::size_t>(
        std::clamp<std::int64_t>(message.suggested_length, kMinReadBytes, static_cast<std::int64_t>(most)));
}

}  // namespace millrace::segmentstore
