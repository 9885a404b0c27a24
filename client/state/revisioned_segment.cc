// SPDX-License-Identifier: Apache-2.0
#include "client/state/revisioned_segment.h"

#include <algorithm>
#include <utility>

#include "common/model/store_attributes.h"
#include "common/wire/event.h"

namespace millrace::client {

namespace {

constexpr std::chrono::seconds kRevisionedReplyMax{5};
constexpr std::int64_t kRevisionedReadBytes = 1024 * 1024;

Error unexpected_store_reply() {
    return {ErrorCode::kBadRequest, "the segment store's reply does not match the request"};
}

}  // namespace

RevisionedSegment::RevisionedSegment(ClientCore& client, StreamName stream)
    : client_{client},
      stream_{std::move(stream)},
      pool_{client.runtime, client.locations, client.tokens, client.connections} {
    client.runtime.random.fill(writer_.bytes);
}

Retry RevisionedSegment::new_retry() const {
    return {client_.runtime.clock, client_.timeouts.connect, client_.timeouts.connect, kFailoverAllowance};
}

Task<Result<wire::Message>> RevisionedSegment::attempt(MakeRequest make, Retry& retry, Permission permission) {
    retry.trying();
    if (!segment_) {
        MR_CO_TRY(const auto current,
                  co_await client_.controller.current_segments(stream_, client_.controller.normally()));
        if (current.empty()) co_return Error{ErrorCode::kSealed, "the stream is sealed"};
        if (!segment_) segment_ = current.front().id;
        name_ = segment_name(stream_, *segment_);
    }
    auto reply = co_await pool_.call(stream_, *segment_, std::move(make), retry, kRevisionedReplyMax, permission);
    if (!reply) co_return reply;
    if (std::holds_alternative<wire::NoSuchSegment>(*reply))
        co_return Error{ErrorCode::kNotFound, "the stream was deleted"};
    if (std::holds_alternative<wire::SegmentIsSealed>(*reply))
        co_return Error{ErrorCode::kSealed, "the stream was sealed or scaled"};
    if (std::holds_alternative<wire::SegmentIsTruncated>(*reply))
        co_return Error{ErrorCode::kTruncated, "the revision was truncated"};
    if (const auto* refused = std::get_if<wire::ErrorMessage>(&*reply))
        co_return Error{ErrorCode::kInternal, refused->message};
    co_return reply;
}

Task<Result<void>> RevisionedSegment::back_off(Retry& retry, Error error) {
    set_up_on_.reset();
    MR_CO_TRY(const auto pause, retry.failed(std::move(error), "accessing " + stream_.to_string()));
    Clock& clock = client_.runtime.clock;
    if (!gate_.closed()) co_await closing_.wait_until(clock, clock.now() + pause);
    co_return ok();
}

template <class Reply>
Task<Result<Reply>> RevisionedSegment::ask(MakeRequest make, Permission permission) {
    MR_CO_TRY(const Gate::Pass pass, gate_.enter());
    Retry retry = new_retry();
    while (true) {
        auto reply = co_await attempt(make, retry, permission);
        const auto* const read = reply ? std::get_if<wire::SegmentRead>(&*reply) : nullptr;
        if (read != nullptr && read->data.empty() && !read->end_of_segment) {
            // A store answers without bytes while it shuts down or cannot reach its bookies.
            reply = Error{ErrorCode::kUnavailable, "the segment store cannot read these bytes now"};
            retry.failover_seen();
        }
        if (reply && std::holds_alternative<Reply>(*reply)) co_return std::get<Reply>(std::move(*reply));
        Error error = reply ? unexpected_store_reply() : reply.error();
        MR_CO_TRY_VOID(co_await back_off(retry, std::move(error)));
    }
}

Task<Result<RevisionedSegment::Bounds>> RevisionedSegment::bounds() {
    const auto make = [this](wire::RequestId id) { return wire::GetStreamSegmentInfo{id, name_, ""}; };
    MR_CO_TRY(const auto info, co_await ask<wire::StreamSegmentInfo>(make));
    co_return Bounds{info.start_offset, info.write_offset};
}

Task<Result<std::vector<RevisionedSegment::Entry>>> RevisionedSegment::read(std::int64_t revision,
                                                                            std::uint64_t enough_bytes) {
    news_after_ = -1;
    MR_CO_TRY(const Bounds now, co_await bounds());
    if (revision > now.end) {
        co_return Error{ErrorCode::kFailedPrecondition, "stream " + stream_.to_string() + " ends before revision " +
                                                            std::to_string(revision) +
                                                            ": the server was restored from an older copy"};
    }
    wire::EventSplitter splitter;
    std::vector<Bytes> payloads;
    std::int64_t offset = revision;
    while (offset < now.end && splitter.consumed_bytes() < enough_bytes) {
        const auto length = static_cast<std::int32_t>(std::min(now.end - offset, kRevisionedReadBytes));
        const auto make = [&](wire::RequestId id) { return wire::ReadSegment{name_, offset, length, "", id}; };
        MR_CO_TRY(const auto piece, co_await ask<wire::SegmentRead>(make));
        if (piece.offset != offset || piece.data.empty()) co_return unexpected_store_reply();
        const std::size_t size = std::min<std::size_t>(piece.data.size(), length);
        MR_CO_TRY_VOID(splitter.feed(piece.data.slice(0, size), payloads));
        offset += static_cast<std::int64_t>(size);
    }
    if (offset == now.end && splitter.pending_bytes() != 0)
        co_return Error{ErrorCode::kCorrupt, "segment " + name_ + " ends inside an entry"};
    std::vector<Entry> entries;
    for (Bytes& payload : payloads) {
        revision += static_cast<std::int64_t>(wire::kEventHeaderBytes + payload.size());
        entries.push_back({std::move(payload), revision});
    }
    co_return entries;
}

Task<Result<std::optional<std::int64_t>>> RevisionedSegment::append_at(std::int64_t revision, Bytes payload) {
    if (payload.size() > wire::kMaxEventPayload) {
        co_return Error{ErrorCode::kTooLarge, "an entry for " + stream_.to_string() + " has " +
                                                  std::to_string(payload.size()) + " bytes; the limit is 8 MiB"};
    }
    MR_CO_TRY(const Gate::Pass pass, gate_.enter());
    const auto turn = co_await appending_.take();
    ByteBuffer framed;
    wire::encode_event(payload, framed);
    const Bytes event{std::move(framed)};
    const std::optional<std::int64_t> end = revision + static_cast<std::int64_t>(event.size());
    const std::int64_t number = ++event_number_;
    int sent = 0;
    bool refused = false;
    // The pool calls this when it has a connection. Send SetupAppend first after each new connection or token.
    const auto make = [&](wire::RequestId id) -> wire::Message {
        if (std::exchange(set_up_on_, pool_.setups_outdated()) != pool_.setups_outdated())
            return wire::SetupAppend{id, writer_, name_, ""};
        ++sent;
        return wire::ConditionalAppend{writer_, number, revision, event, id};
    };
    Retry retry = new_retry();
    while (true) {
        const auto reply = co_await attempt(make, retry, Permission::kReadUpdate);
        if (reply && std::holds_alternative<wire::DataAppended>(*reply)) co_return end;
        if (reply && std::holds_alternative<wire::AppendSetup>(*reply)) {
            if (std::get<wire::AppendSetup>(*reply).last_event_number >= number) co_return end;
            if (refused) break;
        } else if (reply && std::holds_alternative<wire::ConditionalCheckFailed>(*reply)) {
            if (sent == 1) break;
            // The append may have conflicted with an earlier copy of itself. Another set-up shows whether it did.
            refused = true;
            set_up_on_.reset();
        } else {
            Error error = reply ? unexpected_store_reply() : reply.error();
            auto again = co_await back_off(retry, std::move(error));
            if (!again) co_return sent == 0 ? again.error() : std::move(again).error().with_unknown_fate();
        }
    }
    co_return std::optional<std::int64_t>{};
}

Task<Result<std::int64_t>> RevisionedSegment::append(Bytes payload) {
    while (true) {
        MR_CO_TRY(const Bounds now, co_await bounds());
        MR_CO_TRY(const auto end, co_await append_at(now.end, payload));
        if (end) co_return *end;
    }
}

Task<Result<std::optional<std::int64_t>>> RevisionedSegment::mark() {
    const auto make = [this](wire::RequestId id) { return wire::GetSegmentAttribute{id, name_, mark_attribute(), ""}; };
    MR_CO_TRY(const auto attribute, co_await ask<wire::SegmentAttribute>(make));
    co_return attribute.value == wire::kNoAttributeValue ? std::nullopt : std::optional{attribute.value};
}

Task<Result<bool>> RevisionedSegment::compare_and_set_mark(std::optional<std::int64_t> expected,
                                                           std::int64_t revision) {
    const auto make = [&](wire::RequestId id) {
        return wire::UpdateSegmentAttribute{
            id, name_, mark_attribute(), revision, expected.value_or(wire::kNoAttributeValue), ""};
    };
    MR_CO_TRY(const auto updated, co_await ask<wire::SegmentAttributeUpdated>(make, Permission::kReadUpdate));
    if (updated.success) co_return true;
    // An attempt whose reply was lost may have set the mark.
    MR_CO_TRY(const auto now, co_await mark());
    co_return now == revision;
}

Task<Result<void>> RevisionedSegment::truncate(std::int64_t revision) {
    const auto make = [&](wire::RequestId id) { return wire::TruncateSegment{id, name_, revision, ""}; };
    const auto done = co_await ask<wire::SegmentTruncated>(make, Permission::kReadUpdate);
    if (!done && !done.error().is(ErrorCode::kTruncated)) co_return done.error();
    co_return ok();
}

Task<void> RevisionedSegment::watch(std::int64_t revision) {
    Retry retry = new_retry();
    const auto make = [&](wire::RequestId id) { return wire::ReadSegment{name_, revision, 1, "", id}; };
    const auto reply = co_await pool_.call(stream_, *segment_, make, retry, std::nullopt);
    const auto* piece = reply ? std::get_if<wire::SegmentRead>(&*reply) : nullptr;
    // A sealed segment answers at once, and the caller must not spin.
    if ((piece == nullptr || piece->data.empty()) && !gate_.closed()) {
        Clock& clock = client_.runtime.clock;
        co_await closing_.wait_until(clock, clock.now() + std::chrono::milliseconds{100});
    }
    watching_ = false;
    news_after_ = revision;
    changed_.notify_all();
}

Task<bool> RevisionedSegment::wait_beyond(std::int64_t revision, MonotonicTime until) {
    const auto pass = gate_.enter();
    const std::uint64_t interrupts = interrupts_;
    while (segment_ && !gate_.closed() && news_after_ < revision) {
        if (interrupts != interrupts_ || client_.runtime.clock.now() >= until) co_return false;
        if (!std::exchange(watching_, true))
            gate_.spawn(client_.runtime.executor, [this, revision] { return watch(revision); });
        co_await changed_.wait_until(client_.runtime.clock, until);
    }
    co_return true;
}

Task<void> RevisionedSegment::close() {
    gate_.shut();
    closing_.notify_all();
    changed_.notify_all();
    co_await pool_.close();
    co_await gate_.close();
}

}  // namespace millrace::client
