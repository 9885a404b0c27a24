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
    return epoch > current_epoch(record) && epoch <= store::newest_announced_epoch(record);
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
        const auto ahead = static_cast<std::size_t>(request.epoch() - current_epoch(stream->record));
        epoch = store::to_epoch(store::epochs_of_scale(stream->record)[ahead - 1]);
    } else {
        std::int32_t number = request.epoch();
        if (number > 0 && number < stream->first_epoch()) {
            // Clients look up a segment's keys in its own epoch. If it has outlived that, the first kept one has them.
            MR_CO_TRY(const auto outliving, co_await store::created_in_epoch(store_, name, stream, number));
            if (!outliving.empty()) number = stream->first_epoch();
        }
        MR_CO_TRY(epoch, co_await store_.epoch(name, stream, number));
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

Task<Result<pb::SuccessorResponse>> Service::get_successors(pb::SegmentId request) {
    MR_CO_TRY(const StreamName name, to_name(request.streaminfo()));
    MR_CO_TRY(const std::shared_ptr<const store::StoredStream> stream, co_await visible(name));
    MR_CO_TRY(const std::vector<stream::Successor> found,
              co_await successors_.find(name, stream, SegmentId{request.segmentid()}));
    pb::SuccessorResponse reply;
    for (const stream::Successor& successor : found) {
        auto& entry = *reply.add_segments();
        *entry.mutable_segment() = to_range(name, successor.segment);
        for (const SegmentId id : successor.predecessors) entry.add_value(id.value);
    }
    if (request.has_segment_end()) {
        MR_CO_TRY(const auto end, co_await store_.noted_end(name, SegmentId{request.segmentid()}));
        if (end) reply.set_segment_end(std::to_string(*end));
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
