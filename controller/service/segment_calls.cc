// SPDX-License-Identifier: Apache-2.0
//
// Calls that query a stream's segments.
#include "controller/service/service.h"

#include <algorithm>

#include "controller/store/cuts.h"
#include "controller/store/records.h"
#include "controller/time/seek.h"

namespace millrace::controller::service {

namespace {

using records::StreamRecord;

std::int32_t current_epoch(const StreamRecord& record) { return static_cast<std::int32_t>(record.current().epoch()); }

// Clients reach a running scale's new segments, and ask about them, before the new epoch becomes current.
bool is_published_only(const StreamRecord& record, std::int32_t epoch) {
    return epoch > current_epoch(record) && epoch == store::newest_announced_epoch(record);
}

}  // namespace

Task<Result<std::shared_ptr<const store::StoredStream>>> Service::visible(StreamName name) {
    store::SharedStream stream;
    if (stream::marked_by(name)) {
        MR_CO_TRY(store::StoredStream marks, co_await existing(name));
        stream = std::make_shared<const store::StoredStream>(std::move(marks));
    } else {
        MR_CO_TRY(stream, co_await store_.load_shared(name));
    }
    if (stream->record.state() == StreamRecord::CREATING) {
        co_return Error{ErrorCode::kInternal, "stream '" + name.to_string() + "' is still being created: try again"};
    }
    co_return stream;
}

Task<Result<pb::SegmentRanges>> Service::get_current_segments(pb::StreamInfo request) {
    MR_CO_TRY(const StreamName name, to_name(request));
    MR_CO_TRY(const std::shared_ptr<const store::StoredStream> stream, co_await visible(name));
    pb::SegmentRanges reply;
    if (stream->record.state() == StreamRecord::SEALED) co_return reply;
    for (const stream::Segment& segment : store::to_epoch(stream->record.current()).segments) {
        *reply.add_segmentranges() = to_range(name, segment);
    }
    co_return reply;
}

Task<Result<pb::SegmentRanges>> Service::get_epoch_segments(pb::GetEpochSegmentsRequest request) {
    MR_CO_TRY(const StreamName name, to_name(request.streaminfo()));
    if (request.epoch() < 0) {
        co_return Error{ErrorCode::kInvalidArgument, "epoch " + std::to_string(request.epoch()) + " is negative"};
    }
    MR_CO_TRY(const std::shared_ptr<const store::StoredStream> stream, co_await visible(name));
    stream::Epoch epoch;
    if (is_published_only(stream->record, request.epoch())) {
        epoch = store::epoch_of_scale(stream->record);
    } else {
        MR_CO_TRY(epoch, co_await store_.epoch(name, stream, request.epoch()));
    }
    pb::SegmentRanges reply;
    for (const stream::Segment& segment : epoch.segments) *reply.add_segmentranges() = to_range(name, segment);
    co_return reply;
}

Task<Result<pb::SegmentsAtTime>> Service::get_segments(pb::GetSegmentsRequest request) {
    MR_CO_TRY(const StreamName name, to_name(request.streaminfo()));
    MR_CO_TRY(store::SharedStream stream, co_await visible(name));
    // The successors of a running scale may already hold events from before the requested time.
    if (request.timestamp() > 0 && stream->record.has_scale()) {
        MR_CO_TRY_VOID(co_await engine_.settled(name, workflow_deadline()));
        MR_CO_TRY(stream, co_await visible(name));
    }
    MR_CO_TRY(const stream::Cut cut,
              co_await time::cut_at(store_, segments_, name, stream, request.timestamp(), workflow_deadline()));
    pb::SegmentsAtTime reply;
    for (const stream::CutEntry& entry : cut.entries()) {
        auto& location = *reply.add_segments();
        *location.mutable_segmentid() = to_id(name, entry.segment.id);
        location.set_offset(entry.offset);
    }
    co_return reply;
}

Task<Result<std::optional<std::int32_t>>> Service::sealed_in(StreamName name,
                                                             std::shared_ptr<const store::StoredStream> stream,
                                                             SegmentId segment) {
    const std::int32_t current = current_epoch(stream->record);
    const Error unknown{ErrorCode::kNotFound,
                        "stream '" + name.to_string() + "' never had a segment " + std::to_string(segment.value)};
    if (is_published_only(stream->record, segment.epoch().number()) &&
        store::epoch_of_scale(stream->record).find(segment) != nullptr) {
        co_return std::nullopt;
    }
    if (segment.epoch().number() < 0 || segment.epoch().number() > current) co_return unknown;
    for (const auto& record : stream->record.current().segments()) {
        if (store::to_segment(record).id == segment) co_return std::nullopt;
    }
    // Search forward from the segment's own epoch, although newest first would be quicker for most callers.
    for (std::int32_t epoch = segment.epoch().number() + 1; epoch <= current; ++epoch) {
        MR_CO_TRY(const std::shared_ptr<const records::EpochRecord> record,
                  co_await store_.epoch_record(name, stream, epoch));
        for (const std::int64_t id : record->sealed()) {
            if (id == segment.value) co_return epoch;
        }
    }
    co_return unknown;
}

Task<Result<pb::SuccessorResponse>> Service::get_successors(pb::SegmentId request) {
    MR_CO_TRY(const StreamName name, to_name(request.streaminfo()));
    MR_CO_TRY(const std::shared_ptr<const store::StoredStream> stream, co_await visible(name));
    const SegmentId segment{request.segmentid()};
    MR_CO_TRY(const std::optional<std::int32_t> sealed, co_await sealed_in(name, stream, segment));

    std::vector<stream::Successor> found;
    if (sealed) {
        MR_CO_TRY(const auto before, co_await store_.shared_epoch(name, stream, *sealed - 1));
        MR_CO_TRY(const auto after, co_await store_.shared_epoch(name, stream, *sealed));
        if (before->find(segment) == nullptr) {
            co_return Error{ErrorCode::kCorrupt, "epoch " + to_string(before->epoch) + " of '" + name.to_string() +
                                                     "' lacks segment " + std::to_string(segment.value)};
        }
        found = stream::successors(*before, *after, segment);
    } else if (stream->record.has_scale() && stream->record.scale().published()) {
        // The segment store may report the segment as sealed at any moment, so announce its successors now.
        const std::vector<SegmentId> going = store::to_ids(stream->record.scale().sealed());
        if (std::find(going.begin(), going.end(), segment) != going.end()) {
            found = stream::successors(store::to_epoch(stream->record.current()), store::epoch_of_scale(stream->record),
                                       segment);
        }
    }

    // The reply stays empty if the segment is current, or ended together with its stream.
    pb::SuccessorResponse reply;
    for (const stream::Successor& successor : found) {
        auto& entry = *reply.add_segments();
        *entry.mutable_segment() = to_range(name, successor.segment);
        for (const SegmentId id : successor.predecessors) entry.add_value(id.value);
    }
    co_return reply;
}

// Answers for any name, even a segment that the controller does not know.
Task<Result<pb::NodeUri>> Service::get_uri(pb::SegmentId request) {
    const StreamName stream{request.streaminfo().scope(), request.streaminfo().stream()};
    MR_CO_TRY(const Endpoint store, co_await topology_.store_of(segment_name(stream, SegmentId{request.segmentid()})));
    pb::NodeUri reply;
    reply.set_endpoint(store.host);
    reply.set_port(store.port);
    co_return reply;
}

Task<Result<pb::SegmentValidityResponse>> Service::is_segment_valid(pb::SegmentId request) {
    MR_CO_TRY(const StreamName name, to_name(request.streaminfo()));
    MR_CO_TRY(const std::shared_ptr<const store::StoredStream> stream, co_await visible(name));
    pb::SegmentValidityResponse reply;
    if (stream->record.state() != StreamRecord::SEALED) {
        const stream::Epoch current = store::to_epoch(stream->record.current());
        reply.set_response(current.find(SegmentId{request.segmentid()}) != nullptr);
    }
    co_return reply;
}

}  // namespace millrace::controller::service
