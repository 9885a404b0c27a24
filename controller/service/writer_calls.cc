// SPDX-License-Identifier: Apache-2.0
//
// The calls by which writers report their event time. controller/time turns these reports into watermarks.
#include <algorithm>

#include "controller/service/decisions.h"
#include "controller/service/service.h"
#include "controller/store/cuts.h"

namespace millrace::controller::service {

namespace {

// Java's writer reports -1 for a segment without an acknowledgement yet. That does not count as moving backwards.
bool goes_back(const records::StreamCutRecord& before, const pb::StreamCut& now) {
    for (int i = 0; i < before.segments_size(); ++i) {
        const auto found = now.cut().find(before.segments(i));
        if (found != now.cut().end() && found->second >= 0 && found->second < before.offsets(i)) return true;
    }
    return false;
}

// Unlike a cut, a position may have gaps and overlaps. But a position in a future epoch would stall the watermarks.
bool is_possible(const records::StreamCutRecord& position, const StreamRecord& record) {
    const auto exists = [&record](std::int64_t id) {
        return id >= 0 && SegmentId{id}.epoch().number() <= store::newest_announced_epoch(record);
    };
    return std::cmp_less_equal(position.segments_size(), stream::kMaxCutSegments) &&
           std::ranges::all_of(position.segments(), exists);
}

}  // namespace

Task<Result<pb::TimestampResponse>> Service::note_timestamp(pb::TimestampFromWriter request) {
    const auto answer = [](pb::TimestampResponse::Status status) {
        pb::TimestampResponse reply;
        reply.set_result(status);
        return reply;
    };
    MR_CO_TRY(const StreamName name, to_name(request.position().streaminfo()));
    const std::optional<StreamName> marks = stream::marks_of(name);
    if (!marks)
        co_return Error{ErrorCode::kInvalidArgument, "stream '" + name.to_string() + "' cannot have watermarks"};
    MR_CO_TRY(const store::SharedStream stream, co_await visible(name));
    records::WriterMarkRecord note;
    note.set_stream(stream->record.nonce());
    note.set_time(request.timestamp());
    *note.mutable_position() = to_cut(request.position().cut());
    if (!is_possible(note.position(), stream->record)) co_return answer(pb::TimestampResponse::INVALID_POSITION);

    const proto::Ticket ticket = request.ticket();
    for (int attempt = 0; attempt < kStreamAttempts; ++attempt) {
        MR_CO_TRY(store::StoredWriter writer, co_await store_.writer(name, request.writer()));
        if (writer.record.removed() && proto::is_after(writer.changed.number(), ticket))
            co_return proto::outdated_ticket(Fate::kNotApplied);
        if (!writer.version || writer.record.stream() != note.stream()) {
            // A late note for a deleted stream of this name has lower segment numbers than this stream.
            MR_CO_TRY(const auto origin, co_await store_.epoch_record(name, stream, 0));
            const auto is_older = [&origin](std::int64_t id) {
                return std::ranges::all_of(origin->segments(), [id](const records::SegmentRecord& one) {
                    return std::cmp_less(SegmentId{id}.number(), one.number());
                });
            };
            if (std::ranges::any_of(note.position().segments(), is_older))
                co_return answer(pb::TimestampResponse::INVALID_POSITION);
            MR_CO_TRY_VOID(co_await existing(*marks));
        } else if (note.time() < writer.record.time()) {
            co_return answer(pb::TimestampResponse::INVALID_TIME);
        } else if (goes_back(writer.record.position(), request.position())) {
            co_return answer(pb::TimestampResponse::INVALID_POSITION);
        }
        writer.record = note;
        MR_CO_TRY(const bool stored, co_await store_.put_writer(name, std::move(writer), ticket));
        if (stored) co_return answer(pb::TimestampResponse::SUCCESS);
    }
    co_return gave_up(name, std::nullopt);
}

// The record stays until a watermark has included the writer's last time.
Task<Result<pb::RemoveWriterResponse>> Service::remove_writer(pb::RemoveWriterRequest request) {
    const auto answer = [](pb::RemoveWriterResponse::Status status) {
        pb::RemoveWriterResponse reply;
        reply.set_result(status);
        return reply;
    };
    MR_CO_TRY(const StreamName name, to_name(request.stream()));
    const Result<store::StoredStream> stream = co_await store_.load(name);
    if (!stream && !stream.error().is(ErrorCode::kNotFound)) co_return stream.error();
    const proto::Ticket ticket = request.ticket();
    if (!stream || proto::is_after(stream->created.number(), ticket))
        co_return answer(pb::RemoveWriterResponse::STREAM_DOES_NOT_EXIST);
    for (int attempt = 0; attempt < kStreamAttempts; ++attempt) {
        MR_CO_TRY(store::StoredWriter writer, co_await store_.writer(name, request.writer()));
        if (!writer.version || writer.record.stream() != stream->record.nonce())
            co_return answer(pb::RemoveWriterResponse::UNKNOWN_WRITER);
        // A writer of the same id has noted a time since, and watermarks must wait for it.
        if (!writer.record.removed() && proto::is_after(writer.changed.number(), ticket))
            co_return proto::outdated_ticket(Fate::kUnknown);
        writer.record.set_removed(true);
        MR_CO_TRY(const bool stored, co_await store_.put_writer(name, std::move(writer)));
        if (stored) co_return answer(pb::RemoveWriterResponse::SUCCESS);
    }
    co_return gave_up(name, std::nullopt);
}

}  // namespace millrace::controller::service
