// SPDX-License-Identifier: Apache-2.0
//
// The controller side of FakeCluster.
#include <algorithm>
#include <utility>

#include "client/testing/fake_cluster.h"
#include "common/base/base64.h"
#include "proto/controller/controller.pb.h"
#include "proto/controller/methods.h"

namespace millrace::client::testing {

namespace pb = io::pravega::controller::stream::api::grpc::v1;

namespace {

template <class Message>
Message parsed(const std::string& body) {
    Message message;
    MR_CHECK(message.ParseFromString(body));
    return message;
}

pb::TimestampResponse::Status take_note(const pb::TimestampFromWriter& request, std::vector<FakeTimeNote>& notes) {
    FakeTimeNote note{request.writer(), request.timestamp(), {}};
    for (const auto& [segment, offset] : request.position().cut()) note.position[SegmentId{segment}] = offset;
    const auto last = std::ranges::find(notes.rbegin(), notes.rend(), note.writer, &FakeTimeNote::writer);
    if (last != notes.rend()) {
        if (note.time < last->time) return pb::TimestampResponse::INVALID_TIME;
        for (const auto& [segment, offset] : last->position) {
            const auto now = note.position.find(segment);
            if (now != note.position.end() && now->second < offset) return pb::TimestampResponse::INVALID_POSITION;
        }
    }
    notes.push_back(std::move(note));
    return pb::TimestampResponse::SUCCESS;
}

void fill_range(const StreamName& stream, const FakeSegment& segment, pb::SegmentRange* range) {
    range->mutable_segmentid()->mutable_streaminfo()->set_scope(stream.scope);
    range->mutable_segmentid()->mutable_streaminfo()->set_stream(stream.stream);
    range->mutable_segmentid()->set_segmentid(segment.id.value);
    range->set_minkey(segment.range.low);
    range->set_maxkey(segment.range.high);
}

}  // namespace

bool FakeCluster::lacks_store(const std::string& body) {
    return killed_.contains(owners[SegmentId{parsed<pb::SegmentId>(body).segmentid()}]);
}

Result<std::string> FakeCluster::issue_token(Permission permission) {
    ++token_calls;
    pb::DelegationToken reply;
    if (token_life.count() == 0) return reply.SerializeAsString();
    if (granted < permission) return Error{ErrorCode::kPermissionDenied, "the user lacks the permission"};
    // These times have nothing to do with the client's wall clock.
    const auto issued = std::chrono::floor<std::chrono::seconds>(runtime_.clock.now());
    const std::string claims = "{\"exp\":" + std::to_string((issued + token_life).time_since_epoch().count()) +
                               ",\"iat\":" + std::to_string(issued.time_since_epoch().count()) + "}";
    reply.set_delegationtoken("head." + to_base64(claims, Base64::kUrl) + "." + std::to_string(token_calls));
    tokens[reply.delegationtoken()] = {issued + token_life, permission};
    return reply.SerializeAsString();
}

Result<std::string> FakeCluster::answer(std::string method, std::string body) {
    if (!reachable) return Error{ErrorCode::kUnavailable, "connection refused"};
    const auto is = [&](std::string_view name) { return method == proto::controller_method(name); };
    const Error not_found{ErrorCode::kNotFound, "stream not found"};
    if (is("getDelegationToken")) {
        const bool reads = parsed<pb::StreamInfo>(body).accessoperation() == pb::StreamInfo::READ;
        return issue_token(reads ? Permission::kRead : Permission::kReadUpdate);
    }
    if (is("getURI")) {
        ++uri_calls;
        pb::NodeUri reply;
        reply.set_endpoint(host_);
        reply.set_port(listeners_.at(owners[SegmentId{parsed<pb::SegmentId>(body).segmentid()}])->local().port);
        return reply.SerializeAsString();
    }
    if (is("getCurrentSegments")) {
        const auto info = parsed<pb::StreamInfo>(body);
        if (stream_deleted_ || info.scope() != stream_.scope || info.stream() != stream_.stream) return not_found;
        pb::SegmentRanges reply;
        std::vector<const FakeSegment*> sorted;
        for (const auto& [id, segment] : segments_) {
            if (segment.current) sorted.push_back(&segment);
        }
        std::sort(sorted.begin(), sorted.end(), [](auto* a, auto* b) { return a->range < b->range; });
        for (const FakeSegment* segment : sorted) fill_range(stream_, *segment, reply.add_segmentranges());
        return reply.SerializeAsString();
    }
    if (stream_deleted_) return not_found;
    if (is("getSegments")) {
        const auto info = parsed<pb::GetSegmentsRequest>(body).streaminfo();
        if (info.scope() != stream_.scope || info.stream() != stream_.stream) return not_found;
        pb::SegmentsAtTime reply;
        for (const auto& [id, segment] : segments_) {
            if (id.epoch() != StreamEpoch{0}) continue;
            auto* location = reply.add_segments();
            location->mutable_segmentid()->set_segmentid(id.value);
            location->set_offset(segment.start_offset);
        }
        return reply.SerializeAsString();
    }
    if (is("getSegmentsImmediatelyFollowing")) {
        ++successor_calls;
        const auto request = parsed<pb::SegmentId>(body);
        pb::SuccessorResponse reply;
        const auto found = segments_.find(SegmentId{request.segmentid()});
        if (found == segments_.end()) return not_found;
        for (const SegmentId id : found->second.successors) {
            const FakeSegment& successor = segments_.at(id);
            auto* entry = reply.add_segments();
            fill_range(stream_, successor, entry->mutable_segment());
            for (const SegmentId predecessor : successor.predecessors) entry->add_value(predecessor.value);
        }
        return reply.SerializeAsString();
    }
    if (is("getEpochSegments")) {
        ++epoch_calls;
        const StreamEpoch epoch{parsed<pb::GetEpochSegmentsRequest>(body).epoch()};
        if (epoch > StreamEpoch{epoch_}) return not_found;
        pb::SegmentRanges reply;
        for (const auto& [id, segment] : segments_) {
            const bool replaced = !segment.successors.empty() && segment.successors.front().epoch() <= epoch;
            if (id.epoch() <= epoch && !replaced) fill_range(stream_, segment, reply.add_segmentranges());
        }
        return reply.SerializeAsString();
    }
    if (is("getStreamConfiguration")) {
        ++config_calls;
        pb::StreamConfig reply;
        reply.set_topic_name(topic);
        reply.set_coming_topic_name(coming_topic);
        reply.mutable_scalingpolicy()->set_minnumsegments(1);
        return reply.SerializeAsString();
    }
    if (is("truncateStream")) {
        const auto request = parsed<pb::StreamCut>(body);
        asked_cut.clear();
        for (const auto& [segment, offset] : request.cut()) asked_cut[SegmentId{segment}] = offset;
        pb::UpdateStreamStatus reply;
        reply.set_status(pb::UpdateStreamStatus::SUCCESS);
        return reply.SerializeAsString();
    }
    if (is("scale")) {
        const auto request = parsed<pb::ScaleRequest>(body);
        std::vector<SegmentId> old;
        for (const std::int64_t id : request.sealedsegments()) old.push_back(SegmentId{id});
        std::vector<KeyRange> ranges;
        for (const auto& range : request.newkeyranges()) ranges.push_back({range.start(), range.end()});
        pb::ScaleResponse reply;
        reply.set_status(pb::ScaleResponse::STARTED);
        reply.set_epoch(epoch_);
        scale(old, ranges);
        return reply.SerializeAsString();
    }
    if (is("noteTimestampFromWriter")) {
        pb::TimestampResponse reply;
        reply.set_result(take_note(parsed<pb::TimestampFromWriter>(body), time_notes));
        return reply.SerializeAsString();
    }
    if (is("removeWriter")) {
        removed_writers.push_back(parsed<pb::RemoveWriterRequest>(body).writer());
        return pb::RemoveWriterResponse{}.SerializeAsString();
    }
    if (is("checkScale")) {
        pb::ScaleStatusResponse reply;
        reply.set_status(parsed<pb::ScaleStatusRequest>(body).epoch() < epoch_ ? pb::ScaleStatusResponse::SUCCESS
                                                                               : pb::ScaleStatusResponse::IN_PROGRESS);
        return reply.SerializeAsString();
    }
    return Error{ErrorCode::kUnsupported, "the fake controller does not know " + method};
}

}  // namespace millrace::client::testing
