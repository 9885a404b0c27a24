// SPDX-License-Identifier: Apache-2.0
//
// Calls that truncate a stream or query its cuts.
#include <map>
#include <memory>

#include "common/rpc/rpc.h"
#include "common/runtime/at_once.h"
#include "common/telemetry/log.h"
#include "controller/retention/user_cut.h"
#include "controller/service/decisions.h"
#include "controller/service/service.h"
#include "controller/service/topic_requests.h"
#include "controller/store/cuts.h"
#include "controller/store/records.h"
#include "controller/store/topics.h"

namespace millrace::controller::service {

namespace {

// The cut at the start of the newest segments that clients may know.
Result<stream::Cut> newest_cut(const StreamRecord& record) {
    const bool next_is_announced =
        store::newest_announced_epoch(record) > static_cast<std::int32_t>(record.current().epoch());
    const stream::Epoch newest = next_is_announced ? store::epoch_of_scale(record) : store::to_epoch(record.current());
    MR_TRY_VOID(stream::check_tiles(newest.segments));
    return stream::Cut::before(newest);
}

}  // namespace

records::StreamCutRecord cut_of_request(const records::TopicRequest::Cut& given) {
    std::map<std::int64_t, std::int64_t> positions;
    for (int i = 0; i < given.segments_size() && given.segments_size() == given.positions_size(); ++i)
        positions[given.segments(i)] = given.positions(i);
    records::StreamCutRecord cut;
    for (const auto& [segment, position] : positions) {
        cut.add_segments(segment);
        cut.add_offsets(position);
    }
    return cut;
}

// ---- Truncate ----

Task<Result<bool>> Service::has_bytes_before(StreamName name, stream::Cut cut, Deadline deadline) {
    std::map<std::string, std::int64_t> offsets;
    std::vector<std::string> segments;
    for (const stream::CutEntry& entry : cut.entries()) {
        if (entry.offset <= 0) continue;
        segments.push_back(segment_name(name, entry.segment.id));
        offsets.emplace(segments.back(), entry.offset);
    }
    auto lacking = std::make_shared<bool>(false);
    MR_CO_TRY_VOID(co_await for_each_at_once(
        std::move(segments), [this, offsets, lacking, deadline](std::string segment) -> Task<Result<void>> {
            MR_CO_TRY(const std::int64_t length, co_await segments_.length(segment, deadline));
            if (offsets.at(segment) > length) *lacking = true;
            co_return ok();
        }));
    co_return !*lacking;
}

Task<Result<pb::UpdateStreamStatus>> Service::truncate_stream(pb::StreamCut request) {
    const Result<StreamName> name = to_name(request.streaminfo());
    if (!name) {
        pb::UpdateStreamStatus reply;
        reply.set_status(pb::UpdateStreamStatus::STREAM_NOT_FOUND);
        co_return reply;
    }
    const records::StreamCutRecord wanted = to_cut(request.cut());
    records::TopicRequest::Cut given;
    *given.mutable_segments() = wanted.segments();
    *given.mutable_positions() = wanted.offsets();
    co_return co_await truncate_at(*name, Once::of(request), std::move(given));
}

Task<Result<pb::UpdateStreamStatus>> Service::truncate_at(StreamName name, Once once,
                                                          records::TopicRequest::Cut given) {
    pb::UpdateStreamStatus reply;
    const auto answer = [&reply](pb::UpdateStreamStatus::Status status) {
        reply.set_status(status);
        return Decision::done();
    };
    const auto refused = [&](const std::string& why) {
        MR_LOG_INFO("truncation refused", {"stream", name.to_string()}, {"reason", why});
        return answer(pb::UpdateStreamStatus::FAILURE);
    };
    const records::StreamCutRecord wanted = cut_of_request(given);

    const Deadline deadline = workflow_deadline();
    const Decide decide = [&](const Result<store::StoredStream>& stream) -> Task<Result<Decision>> {
        if (!stream) co_return answer(pb::UpdateStreamStatus::STREAM_NOT_FOUND);
        const StreamRecord& record = stream->record;
        if (record.state() == StreamRecord::SEALED) co_return answer(pb::UpdateStreamStatus::STREAM_SEALED);
        MR_CO_TRY_VOID(store::check_truncatable(record));
        const bool same = store::same_cut(record.head(), wanted);
        // Refuse only if a client requested the running truncation. Wait for an automatic one, as for any other change.
        // A topic's head may differ from the cut that was asked for, so its running truncation may be this one.
        if (record.has_truncate() && !record.truncate().by_policy() && !same && !record.has_topic()) {
            co_return refused("another truncation is running");
        }
        if (busy(record)) co_return Decision::wait();
        // A topic may have records without positions behind its head.
        if (wanted.segments_size() > 0 && same && !record.has_topic())
            co_return answer(pb::UpdateStreamStatus::SUCCESS);

        const auto shared = std::make_shared<const store::StoredStream>(*stream);
        MR_CO_TRY(const stream::Cut head, co_await store::accepted_cut(store_, name, shared, record.head()));
        const Result<stream::Cut> cut = co_await store::find_cut(store_, name, shared, wanted);
        if (!cut) {
            if (!cut.error().is(ErrorCode::kInvalidArgument)) co_return cut.error();
            co_return refused(cut.error().detail());
        }
        if (cut->entries().size() > max_segments(name)) co_return refused(too_many(name, cut->entries().size()));
        if (!cut->at_or_after(head)) co_return refused("the cut lies before the head of the stream");
        // Segments never shrink, so this check stays valid.
        MR_CO_TRY(const bool has_bytes, co_await has_bytes_before(name, *cut, deadline));
        if (!has_bytes) co_return refused("a segment ends before the cut");

        StreamRecord now = record;
        if (record.has_topic()) {
            retention::PartitionCuts topic{store_, segments_, runtime_.clock, name, shared};
            MR_CO_TRY_VOID(co_await topic.load());
            MR_CO_TRY_VOID(co_await retention::plan_user_cut(topic, *cut, given.time_ms(), now));
        } else {
            store::begin_truncation(now, wanted);
        }
        co_return now.has_truncate() ? Decision::run(std::move(now)) : answer(pb::UpdateStreamStatus::SUCCESS);
    };
    MR_CO_TRY(const bool changed, co_await change_stream(name, std::move(once), deadline, decide));
    if (changed) MR_LOG_INFO("stream truncated", {"stream", name.to_string()});
    co_return reply;
}

// ---- Queries ----

Task<Result<pb::StreamCutValidityResponse>> Service::is_stream_cut_valid(pb::StreamCut request) {
    MR_CO_TRY(const StreamName name, to_name(request.streaminfo()));
    MR_CO_TRY(const std::shared_ptr<const store::StoredStream> stream, co_await visible(name));
    const Result<stream::Cut> cut = co_await store::find_cut(store_, name, stream, to_cut(request.cut()));
    if (!cut && !cut.error().is(ErrorCode::kInvalidArgument)) co_return cut.error();
    pb::StreamCutValidityResponse reply;
    reply.set_response(cut.ok());
    co_return reply;
}

Task<Result<pb::StreamCutRangeResponse>> Service::get_segments_between(pb::StreamCutRange request) {
    MR_CO_TRY(const StreamName name, to_name(request.streaminfo()));
    if (request.from().empty() && request.to().empty()) {
        co_return Error{ErrorCode::kInvalidArgument, "both stream cuts are empty"};
    }
    MR_CO_TRY(const std::shared_ptr<const store::StoredStream> stream, co_await visible(name));
    // `from` defaults to the start of the kept history, and `to` to the newest segments that clients may know.
    Result<stream::Cut> found_from;
    if (request.from().empty())
        found_from = co_await store::accepted_cut(store_, name, stream, {});
    else
        found_from = co_await store::find_cut(store_, name, stream, to_cut(request.from()));
    MR_CO_TRY(const stream::Cut from, std::move(found_from));
    Result<stream::Cut> found_to;
    if (request.to().empty())
        found_to = newest_cut(stream->record);
    else
        found_to = co_await store::find_cut(store_, name, stream, to_cut(request.to()));
    MR_CO_TRY(const stream::Cut to, std::move(found_to));
    // A default cut has no meaningful offsets, so check the order only if the caller gave both cuts.
    const bool both = !request.from().empty() && !request.to().empty();
    if (both && !to.at_or_after(from)) {
        co_return Error{ErrorCode::kInvalidArgument, "the second stream cut lies before the first"};
    }

    pb::StreamCutRangeResponse reply;
    std::size_t bytes = 0;
    MR_CO_TRY(const std::int32_t first, co_await store::epoch_reached(store_, name, stream, from));
    for (std::int32_t epoch = first; epoch <= to.last_epoch().number(); ++epoch) {
        MR_CO_TRY(const std::vector<stream::Segment> created,
                  co_await store::segments_met(store_, name, stream, first, epoch));
        for (const stream::Segment& segment : created) {
            const stream::Reading at_begin = from.reading(segment);
            const stream::Reading at_end = to.reading(segment);
            if (at_begin == stream::Reading::kDone || at_end == stream::Reading::kAhead) continue;
            pb::SegmentId& id = *reply.add_segments();
            id = to_id(name, segment.id);
            bytes += id.ByteSizeLong() + 5;  // 5 bytes for the field's tag and length
            if (bytes > rpc::kMaxMessageBytes) {
                co_return Error{ErrorCode::kTooLarge,
                                "the segments between these stream cuts do not fit into one reply"};
            }
        }
    }
    co_return reply;
}

}  // namespace millrace::controller::service
