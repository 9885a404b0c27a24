// SPDX-License-Identifier: Apache-2.0
//
// Implements the controller's protocol (docs/protocol/controller.md). A call validates, decides, stores an intent,
// waits for its workflow and replies. If it loses a race, it decides again on the new record. If its write has an
// unknown fate, as after a long metadata outage, it fails rather than guess.
// Thread rule: one executor. Lifetime: no call may be running at destruction.
#pragma once

#include <chrono>
#include <optional>

#include "common/runtime/runtime.h"
#include "controller/service/decisions.h"
#include "controller/service/protocol.h"
#include "controller/service/topology.h"
#include "controller/store/stream_store.h"
#include "controller/store/successor_index.h"
#include "controller/stream/cut.h"
#include "controller/workflow/engine.h"

namespace millrace::records {
class Copy;
class CopyRequest;
class NoFields;
class PreludeSegments;
class ProducerIds;
class Topic;
class TopicRequest;
class TopicRequest_Cut;
class Topics;
class TopicsRequest;
class TopicsVersion;
}  // namespace millrace::records

namespace millrace::controller::service {

// How long a call waits for a workflow. The workflow continues after the call times out.
inline constexpr std::chrono::minutes kWorkflowWait{2};

class Service {
public:
    Service(Runtime runtime, store::StreamStore& store, segments::Segments& segments, workflow::Engine& engine,
            Topology& topology)
        : runtime_{runtime}, store_{store}, segments_{segments}, engine_{engine}, topology_{topology} {}

    // Replaces StreamStore::delete_scope(), for a server whose scopes have more than metadata.
    using RemoveScope = std::function<Task<Result<void>>(std::string scope, proto::Ticket ticket, Deadline deadline)>;
    void set_remove_scope(RemoveScope remove) { remove_scope_ = std::move(remove); }

    Task<Result<pb::ServerResponse>> get_controller_server_list(pb::ServerRequest request);
    Task<Result<pb::DelegationToken>> get_delegation_token(pb::StreamInfo request);

    Task<Result<pb::CreateScopeStatus>> create_scope(pb::ScopeInfo request);
    Task<Result<pb::DeleteScopeStatus>> delete_scope(pb::ScopeInfo request);
    Task<Result<pb::ExistsResponse>> check_scope_exists(pb::ScopeInfo request);
    Task<Result<pb::ScopesResponse>> list_scopes(pb::ScopesRequest request);
    Task<Result<pb::StreamsInScopeResponse>> list_streams_in_scope(pb::StreamsInScopeRequest request);
    Task<Result<pb::StreamsInScopeResponse>> list_streams_in_scope_for_tag(pb::StreamsInScopeWithTagRequest request);

    Task<Result<pb::CreateStreamStatus>> create_stream(pb::StreamConfig request);
    Task<Result<pb::UpdateStreamStatus>> update_stream(pb::StreamConfig request);
    Task<Result<pb::UpdateStreamStatus>> truncate_stream(pb::StreamCut request);
    Task<Result<pb::UpdateStreamStatus>> seal_stream(pb::StreamInfo request);
    Task<Result<pb::DeleteStreamStatus>> delete_stream(pb::StreamInfo request);
    Task<Result<pb::ExistsResponse>> check_stream_exists(pb::StreamInfo request);
    Task<Result<pb::StreamConfig>> get_stream_configuration(pb::StreamInfo request);

    // docs/formats/copies.md describes these calls.
    Task<Result<records::Copy>> create_copy(records::CopyRequest request);
    Task<Result<records::Copy>> describe_copy(records::CopyRequest request);
    Task<Result<records::Copy>> change_copy(records::CopyRequest request);

    // docs/formats/topic-metadata.md describes these calls. kInUse: the stream is no topic, or has another exact name.
    Task<Result<records::Topic>> create_topic(records::TopicRequest request);
    Task<Result<records::Topic>> describe_topic(records::TopicRequest request);
    Task<Result<records::Topic>> change_topic(records::TopicRequest request);
    Task<Result<records::Topic>> partition_topic(records::TopicRequest request);
    Task<Result<records::PreludeSegments>> list_prelude(records::TopicRequest request);
    Task<Result<records::Topic>> truncate_topic(records::TopicRequest request);
    Task<Result<records::Topic>> delete_topic(records::TopicRequest request);
    Task<Result<records::Topics>> list_topics(records::TopicsRequest request);
    // Turns the request into its reply.
    Task<Result<records::TopicsVersion>> topics_version(records::TopicsVersion reply);
    Task<Result<records::ProducerIds>> take_producer_ids(records::NoFields request);

    Task<Result<pb::CreateReaderGroupResponse>> create_reader_group(pb::ReaderGroupConfiguration request);
    Task<Result<pb::ReaderGroupConfigResponse>> get_reader_group_config(pb::ReaderGroupInfo request);
    Task<Result<pb::UpdateReaderGroupResponse>> update_reader_group(pb::ReaderGroupConfiguration request);
    Task<Result<pb::DeleteReaderGroupStatus>> delete_reader_group(pb::ReaderGroupInfo request);

    Task<Result<pb::SubscribersResponse>> list_subscribers(pb::StreamInfo request);
    Task<Result<pb::UpdateSubscriberStatus>> update_subscriber_stream_cut(pb::SubscriberStreamCut request);

    Task<Result<pb::TimestampResponse>> note_timestamp(pb::TimestampFromWriter request);
    Task<Result<pb::RemoveWriterResponse>> remove_writer(pb::RemoveWriterRequest request);

    Task<Result<pb::SegmentRanges>> get_current_segments(pb::StreamInfo request);
    Task<Result<pb::SegmentRanges>> get_epoch_segments(pb::GetEpochSegmentsRequest request);
    Task<Result<pb::SegmentsAtTime>> get_segments(pb::GetSegmentsRequest request);
    Task<Result<pb::SuccessorResponse>> get_successors(pb::SegmentId request);
    Task<Result<pb::NodeUri>> get_uri(pb::SegmentId request);
    Task<Result<pb::SegmentValidityResponse>> is_segment_valid(pb::SegmentId request);

    Task<Result<pb::StreamCutValidityResponse>> is_stream_cut_valid(pb::StreamCut request);
    Task<Result<pb::StreamCutRangeResponse>> get_segments_between(pb::StreamCutRange request);

    Task<Result<pb::ScaleResponse>> scale(pb::ScaleRequest request);
    Task<Result<pb::ScaleStatusResponse>> check_scale(pb::ScaleStatusRequest request);

private:
    // False if the stream no longer exists.
    Task<Result<bool>> has_tag(StreamName name, std::string tag);
    Deadline workflow_deadline() const { return Deadline::after(runtime_.clock, kWorkflowWait); }
    std::int64_t now_ms() const { return runtime_.clock.wall_now().time_since_epoch().count(); }

    // Loads a stream, and creates a watermark stream on first use. Every Java reader asks for the watermarks of its
    // streams, but few streams have such a reader. Errors: kNotFound.
    Task<Result<store::StoredStream>> existing(StreamName name);
    Task<Result<void>> make_marks(StreamName name, StreamName marked);
    // Loads a stream that clients may see. Errors: kNotFound; kInternal (clients retry) while it is being created.
    Task<Result<std::shared_ptr<const store::StoredStream>>> visible(StreamName name);
    // Loads the topic that the request names. Errors: kNotFound, kInUse.
    Task<Result<store::StoredStream>> load_topic(StreamName name, const records::TopicRequest& request);
    // These two return the record with the intent. A truncation that would change nothing has none.
    Task<Result<records::StreamRecord>> plan_partitions(StreamName name, store::StoredStream stream,
                                                        const records::TopicRequest& request, Deadline deadline);
    Task<Result<pb::UpdateStreamStatus>> truncate_at(StreamName name, Once once, records::TopicRequest_Cut given);
    Task<Result<records::Topic>> describe_tail(StreamName name, store::StoredStream stream);
    Task<Result<records::StreamRecord>> plan_truncation(StreamName name, store::StoredStream stream,
                                                        const records::TopicRequest& request, Deadline deadline);
    records::StreamRecord new_stream(records::ConfigRecord config, proto::Ticket ticket);
    // Every call that changes an existing stream does so here. Loads the stream, and does what `decide` returns, until
    // a decision ends the call. After a lost race it decides again. Returns whether the last decision stored a record.
    // A stream that is newer than the ticket counts as missing.
    // Errors: those of `decide`; proto::outdated_ticket(); kUnavailable if the attempts run out.
    Task<Result<bool>> change_stream(StreamName name, Once once, Deadline deadline, Decide decide,
                                     int attempts = kStreamAttempts);
    // Whether every segment reaches its offset in the cut. Fails if the lengths are unavailable.
    Task<Result<bool>> has_bytes_before(StreamName name, stream::Cut cut, Deadline deadline);

    Runtime runtime_;
    store::StreamStore& store_;
    segments::Segments& segments_;
    workflow::Engine& engine_;
    Topology& topology_;
    RemoveScope remove_scope_;
    store::SuccessorIndex successors_{store_};
};

}  // namespace millrace::controller::service
