// SPDX-License-Identifier: Apache-2.0
#include "client/bytes/byte_segment.h"

#include <utility>

#include "client/streams/saved_position.h"
#include "client/streams/segment_questions.h"
#include "client/streams/stream_admin.h"

namespace millrace::client {

ByteSegment::ByteSegment(ClientCore& client, StreamName stream)
    : client_{client},
      stream_{std::move(stream)},
      pool_{client.runtime, client.locations, client.tokens, client.connections} {}

Task<Result<wire::StreamSegmentInfo>> ByteSegment::open() {
    StreamAdmin admin{client_};
    MR_CO_TRY(const Position head, co_await admin.head(stream_));
    const Error several{ErrorCode::kFailedPrecondition,
                        "stream " + stream_.to_string() +
                            " has several segments or was scaled; a byte stream needs exactly one segment"};
    if (head.offsets.size() != 1) co_return several;
    id_ = head.offsets.begin()->first;
    MR_CO_TRY(const auto successors,
              co_await client_.controller.successors(stream_, id_, client_.controller.normally()));
    if (!successors.empty()) co_return several;
    name_ = segment_name(stream_, id_);
    client_.runtime.random.fill(writer_.bytes);
    co_return co_await info();
}

Task<Result<wire::StreamSegmentInfo>> ByteSegment::info() {
    SegmentQuestions questions{client_};
    co_return co_await questions.info(stream_, id_);
}

Error ByteSegment::refusal(const wire::Message& reply) const {
    if (const auto* truncated = std::get_if<wire::SegmentIsTruncated>(&reply)) {
        return {ErrorCode::kTruncated,
                "the bytes before offset " + std::to_string(truncated->start_offset) + " were truncated"};
    }
    if (const auto* failed = std::get_if<wire::ErrorMessage>(&reply)) return {ErrorCode::kInternal, failed->message};
    if (std::holds_alternative<wire::SegmentIsSealed>(reply)) return {ErrorCode::kSealed, name_ + " is sealed"};
    if (std::holds_alternative<wire::NoSuchSegment>(reply)) return {ErrorCode::kNotFound, name_ + " was deleted"};
    return {ErrorCode::kBadRequest, "the segment store sent an unexpected reply"};
}

template <class... Expected>
Task<Result<wire::Message>> ByteSegment::exchange(std::function<wire::Message(wire::RequestId)> make, Retry& retry,
                                                  Permission permission) {
    while (true) {
        retry.trying();
        std::optional<MonotonicTime> sent;
        const auto timed = [&](wire::RequestId id) {
            sent = client_.runtime.clock.now();
            return make(id);
        };
        auto reply = co_await pool_.call(stream_, id_, timed, retry, std::nullopt, permission);
        // Waiting at the tail, or for a throttling store, restarts the retry timeout.
        if (sent && client_.runtime.clock.now() - *sent > std::chrono::seconds{1} && answered_) retry.rested();
        answered_ = reply && (std::holds_alternative<Expected>(*reply) || ...);
        if (answered_) co_return reply;
        retry.trying();
        ++failures_;
        MR_CO_TRY(const auto back_off,
                  retry.failed(reply ? refusal(*reply) : reply.error(), "byte stream " + stream_.to_string()));
        co_await pause(back_off);
    }
}

Task<Result<Bytes>> ByteSegment::read(std::int64_t offset, std::size_t at_most) {
    // A store that was restored from a backup may end before the offset, and would later return unrelated bytes.
    const auto make = [&](wire::RequestId id) -> wire::Message {
        if (std::exchange(checked_at_, disruptions()) != disruptions())
            return wire::GetStreamSegmentInfo{id, name_, ""};
        return wire::ReadSegment{name_, offset, static_cast<std::int32_t>(at_most), "", id};
    };
    Retry retry = client_.segment_retry(true);
    while (true) {
        const auto reply =
            co_await exchange<wire::SegmentRead, wire::StreamSegmentInfo>(make, retry, Permission::kRead);
        if (!reply && reply.error().is(ErrorCode::kSealed)) co_return Bytes{};
        if (!reply) co_return reply.error();
        if (const auto* piece = std::get_if<wire::SegmentRead>(&*reply)) {
            if (piece->offset != offset) co_return refusal(*reply);
            if (!piece->data.empty() || piece->end_of_segment) co_return piece->data;
            // A store that is shutting down answers waiting reads with an empty reply.
            co_await pause(std::chrono::milliseconds{10});
        } else if (const auto fits =
                       check_end("the reader's offset", std::get<wire::StreamSegmentInfo>(*reply), offset);
                   !fits) {
            ++failures_;
            co_return fits.error();
        }
    }
}

Task<Result<void>> ByteSegment::append(std::int64_t offset, Bytes data) {
    const std::int64_t number = ++blocks_;
    bool sent = false;
    const auto make = [&](wire::RequestId id) -> wire::Message {
        if (std::exchange(set_up_at_, disruptions()) != disruptions()) return wire::SetupAppend{id, writer_, name_, ""};
        sent = true;
        return wire::ConditionalBlockEnd{writer_, number, offset, data, id};
    };
    // A store that accepts set-ups but refuses appends, as a full one does, must not reset the back-off.
    Retry retry = client_.segment_retry(true);
    for (bool conflict = false;;) {
        auto reply = co_await exchange<wire::DataAppended, wire::AppendSetup, wire::ConditionalCheckFailed>(
            make, retry, Permission::kReadUpdate);
        if (!reply) co_return sent ? std::move(reply).error().with_unknown_fate() : reply.error();
        if (const auto* set_up = std::get_if<wire::AppendSetup>(&*reply)) {
            if (set_up->last_event_number >= number) co_return ok();
            if (conflict) break;
        } else if (std::holds_alternative<wire::DataAppended>(*reply)) {
            co_return ok();
        } else {
            // The next set-up shows whether the conflict was with an earlier copy of this block.
            conflict = true;
            set_up_at_.reset();
        }
    }
    co_return Error{ErrorCode::kVersionMismatch,
                    "byte stream " + stream_.to_string() + " no longer ends at offset " + std::to_string(offset) +
                        ": another writer has appended, or the server was restored from a backup"};
}

Task<void> ByteSegment::pause(std::chrono::nanoseconds duration) {
    if (!closed_) co_await closing_.wait_until(client_.runtime.clock, client_.runtime.clock.now() + duration);
}

Task<void> ByteSegment::close() {
    closed_ = true;
    closing_.notify_all();
    co_await pool_.close();
}

}  // namespace millrace::client
