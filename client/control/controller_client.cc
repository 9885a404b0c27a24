// SPDX-License-Identifier: Apache-2.0
//
// Builds the protobuf requests for controller calls, and converts their replies and statuses to results.
#include "client/control/controller_client.h"

#include <algorithm>
#include <utility>

#include "common/base/error_reasons.h"
#include "proto/controller/controller.pb.h"
#include "proto/controller/methods.h"
#include "proto/records/topic_calls.pb.h"

namespace millrace::client {

namespace {

namespace pb = io::pravega::controller::stream::api::grpc::v1;

// A controller delays its reply to getURI for up to 20 s. It does not notice when a caller gives up, so a shorter
// timeout would pile up calls.
constexpr std::chrono::seconds kLocationHeldMax{25};
constexpr std::size_t kNamesMax = 10'000'000;

pb::StreamInfo info_of(const StreamName& stream) {
    pb::StreamInfo info;
    info.set_scope(stream.scope);
    info.set_stream(stream.stream);
    info.set_accessoperation(pb::StreamInfo::NONE);
    return info;
}

pb::SegmentId id_of(const StreamName& stream, SegmentId segment) {
    pb::SegmentId id;
    *id.mutable_streaminfo() = info_of(stream);
    id.set_segmentid(segment.value);
    return id;
}

SegmentRange range_of(const pb::SegmentRange& range) {
    return {SegmentId{range.segmentid().segmentid()}, KeyRange{range.minkey(), range.maxkey()}};
}

void put_config(const StreamConfig& config, pb::StreamConfig& into) {
    pb::ScalingPolicy& scaling = *into.mutable_scalingpolicy();
    scaling.set_minnumsegments(config.min_segments);
    switch (config.scaling.by) {
        case ScalingPolicy::By::kHand:
            scaling.set_scaletype(pb::ScalingPolicy::FIXED_NUM_SEGMENTS);
            break;
        case ScalingPolicy::By::kEvents:
            scaling.set_scaletype(pb::ScalingPolicy::BY_RATE_IN_EVENTS_PER_SEC);
            break;
        case ScalingPolicy::By::kKibibytes:
            scaling.set_scaletype(pb::ScalingPolicy::BY_RATE_IN_KBYTES_PER_SEC);
            break;
    }
    scaling.set_targetrate(config.scaling.target_rate);
    scaling.set_scalefactor(config.scaling.split_max);
    if (config.writer_timeout) into.set_timestampaggregationtimeout(config.writer_timeout->count());
    into.clear_retentionpolicy();
    if (config.retention.by == RetentionPolicy::By::kNothing) return;
    pb::RetentionPolicy& retention = *into.mutable_retentionpolicy();
    retention.set_retentiontype(config.retention.by == RetentionPolicy::By::kBytes ? pb::RetentionPolicy::SIZE
                                                                                   : pb::RetentionPolicy::TIME);
    retention.set_retentionparam(config.retention.least);
    retention.set_retentionmax(config.retention.most);
}

// Reports a policy of an unknown type as no policy.
StreamConfig config_of(const pb::StreamConfig& from) {
    StreamConfig config;
    const pb::ScalingPolicy& scaling = from.scalingpolicy();
    config.min_segments = scaling.minnumsegments();
    if (scaling.scaletype() == pb::ScalingPolicy::BY_RATE_IN_EVENTS_PER_SEC)
        config.scaling.by = ScalingPolicy::By::kEvents;
    if (scaling.scaletype() == pb::ScalingPolicy::BY_RATE_IN_KBYTES_PER_SEC)
        config.scaling.by = ScalingPolicy::By::kKibibytes;
    if (config.scaling.by != ScalingPolicy::By::kHand) {
        config.scaling.target_rate = scaling.targetrate();
        config.scaling.split_max = scaling.scalefactor();
    }
    const pb::RetentionPolicy& retention = from.retentionpolicy();
    if (retention.retentiontype() == pb::RetentionPolicy::SIZE) config.retention.by = RetentionPolicy::By::kBytes;
    if (retention.retentiontype() == pb::RetentionPolicy::TIME)
        config.retention.by = RetentionPolicy::By::kMilliseconds;
    if (config.retention.by != RetentionPolicy::By::kNothing) {
        config.retention.least = retention.retentionparam();
        config.retention.most = retention.retentionmax();
    }
    if (from.timestampaggregationtimeout() != 0) config.writer_timeout.emplace(from.timestampaggregationtimeout());
    return config;
}

Error no_such_scope(const std::string& scope) { return does_not_exist(Missing::Kind::kScope, scope); }
Error no_such_stream(const StreamName& stream) { return does_not_exist(Missing::Kind::kStream, stream.to_string()); }
// Returns the segments sorted by key. Fails unless they tile the key space or the list is empty.
Result<std::vector<SegmentRange>> tiling(const pb::SegmentRanges& reply, const std::string& controller,
                                         const StreamName& stream) {
    std::vector<SegmentRange> segments;
    for (const pb::SegmentRange& range : reply.segmentranges()) segments.push_back(range_of(range));
    std::sort(segments.begin(), segments.end(),
              [](const SegmentRange& a, const SegmentRange& b) { return a.range < b.range; });
    double end = 0.0;
    for (const SegmentRange& segment : segments) {
        if (segment.range.low != end || !(segment.range.high > segment.range.low)) break;
        end = segment.range.high;
    }
    if (!segments.empty() && (end != 1.0 || segments.back().range.high != 1.0)) {
        return Error{ErrorCode::kInternal, "the segments that controller " + controller + " names for stream " +
                                               stream.to_string() + " do not cover the key space without gaps"};
    }
    return segments;
}

// `before` is the fate of earlier attempts whose replies were lost.
Error refusal(Error error, Fate before) {
    if (before == Fate::kNotApplied) return error;
    return Error{error.code(),
                 error.detail() + "; an earlier attempt may have taken effect, because its reply was lost",
                 Fate::kUnknown}
        .because(error.reason());
}

template <class Reply>
Result<Reply> parsed(const std::string& body, const std::string& controller, std::string_view name) {
    Reply reply;
    if (reply.ParseFromString(body)) return reply;
    return Error{ErrorCode::kBadRequest,
                 "controller " + controller + " answered " + std::string{name} + " with a malformed reply",
                 Fate::kUnknown};
}

Error refused(std::string_view what, int status) {
    return Error{ErrorCode::kInternal, "the controller failed to " + std::string{what} + " (status " +
                                           std::to_string(status) + "); try again. Its log has the cause"};
}

Result<void> update_result(const StreamName& stream, const pb::UpdateStreamStatus& reply, const char* if_sealed,
                           std::string if_refused) {
    switch (reply.status()) {
        case pb::UpdateStreamStatus::SUCCESS:
            return ok();
        case pb::UpdateStreamStatus::STREAM_NOT_FOUND:
        case pb::UpdateStreamStatus::SCOPE_NOT_FOUND:
            return no_such_stream(stream);
        case pb::UpdateStreamStatus::STREAM_SEALED:
            return Error{ErrorCode::kSealed, "stream " + stream.to_string() + " is sealed; " + if_sealed};
        default:
            return Error{ErrorCode::kFailedPrecondition, std::move(if_refused)};
    }
}

}  // namespace

std::string serialized_config(const StreamConfig& config) {
    pb::StreamConfig message;
    put_config(config, message);
    return message.SerializeAsString();
}

Result<StreamConfig> parse_config(const std::string& serialized) {
    pb::StreamConfig message;
    if (message.ParseFromString(serialized)) return config_of(message);
    return Error{ErrorCode::kBadRequest, "the controller's configuration of a stream is malformed"};
}

ControllerClient::ControllerClient(Runtime runtime, std::unique_ptr<rpc::Channel> channel, Endpoint address,
                                   std::chrono::nanoseconds connect_timeout)
    : runtime_{runtime},
      controllers_{runtime, std::move(channel), std::move(address)},
      connect_timeout_{connect_timeout} {}

ControllerClient::ControllerClient(Runtime runtime, rpc::Rpc& rpc, std::vector<Endpoint> addresses,
                                   std::chrono::nanoseconds connect_timeout)
    : runtime_{runtime},
      controllers_{runtime, rpc, std::move(addresses), connect_timeout},
      connect_timeout_{connect_timeout} {}

CallTimeouts ControllerClient::briefly() const {
    return {std::min<std::chrono::nanoseconds>(connect_timeout_, std::chrono::milliseconds{200}),
            std::min<std::chrono::nanoseconds>(connect_timeout_, std::chrono::seconds{5})};
}

Task<Result<std::string>> ControllerClient::call(std::string method, std::string body) {
    MR_CO_TRY(auto answer, co_await controllers_.call(std::move(method), std::move(body), normally()));
    co_return std::move(answer.body);
}

template <class Call>
Task<Result<typename Call::Reply>> ControllerClient::ask(const Call& call, typename Call::Request request,
                                                         CallTimeouts call_timeouts) {
    MR_CO_TRY(const auto answer, co_await controllers_.call(call.path(), request.SerializeAsString(), call_timeouts));
    co_return parsed<typename Call::Reply>(answer.body, controllers_.answered_last(), call.name);
}

template <class Call, class Judge>
Task<std::invoke_result_t<Judge, const typename Call::Reply&>> ControllerClient::change(std::optional<StreamName> about,
                                                                                        const Call& call,
                                                                                        typename Call::Request request,
                                                                                        Judge judge) {
    auto answer = co_await controllers_.call(call.path(), request.SerializeAsString(), for_workflow());
    if (!answer) {
        if (!about || !answer.error().is(ErrorCode::kNotFound)) co_return std::move(answer).error();
        co_return refusal(no_such_stream(*about), answer.error().fate());
    }
    MR_CO_TRY(const auto reply, parsed<typename Call::Reply>(answer->body, controllers_.answered_last(), call.name));
    auto result = judge(reply);
    if (!result) co_return refusal(std::move(result).error(), answer->before);
    co_return result;
}

template <class Call>
Task<Result<typename Call::Reply>> ControllerClient::ask_about(StreamName stream, const Call& call,
                                                               typename Call::Request request,
                                                               CallTimeouts call_timeouts) {
    auto reply = co_await ask(call, std::move(request), call_timeouts);
    if (!reply && reply.error().is(ErrorCode::kNotFound)) co_return no_such_stream(stream);
    co_return reply;
}

Task<Result<bool>> ControllerClient::create_scope(std::string scope) {
    pb::ScopeInfo request;
    request.set_scope(scope);
    request.set_create_id(new_create_id());
    co_return co_await change(std::nullopt, proto::kCreateScopeMethod, std::move(request),
                              [&](const pb::CreateScopeStatus& reply) -> Result<bool> {
                                  switch (reply.status()) {
                                      case pb::CreateScopeStatus::SUCCESS:
                                          return true;
                                      case pb::CreateScopeStatus::SCOPE_EXISTS:
                                          return false;
                                      case pb::CreateScopeStatus::INVALID_SCOPE_NAME:
                                          return Error{ErrorCode::kInvalidArgument,
                                                       "'" + scope + "' is not a legal scope name"};
                                      default:
                                          return refused("create scope " + scope, reply.status());
                                  }
                              });
}

Task<Result<void>> ControllerClient::delete_scope(std::string scope) {
    pb::ScopeInfo request;
    request.set_scope(scope);
    co_return co_await change(std::nullopt, proto::kDeleteScopeMethod, std::move(request),
                              [&](const pb::DeleteScopeStatus& reply) -> Result<void> {
                                  switch (reply.status()) {
                                      case pb::DeleteScopeStatus::SUCCESS:
                                          return ok();
                                      case pb::DeleteScopeStatus::SCOPE_NOT_FOUND:
                                          return no_such_scope(scope);
                                      case pb::DeleteScopeStatus::SCOPE_NOT_EMPTY:
                                          return Error{ErrorCode::kFailedPrecondition,
                                                       "scope " + scope + " is not empty; delete its contents first"}
                                              .because(ErrorReason::kNotEmpty);
                                      default:
                                          return refused("delete scope " + scope, reply.status());
                                  }
                              });
}

Task<Result<std::vector<std::string>>> ControllerClient::list_scopes() {
    std::vector<std::string> names;
    std::string token;
    while (names.size() < kNamesMax) {
        pb::ScopesRequest request;
        request.mutable_continuationtoken()->set_token(token);
        MR_CO_TRY(auto page, co_await ask(proto::kListScopesMethod, std::move(request), normally()));
        if (page.scopes().empty()) break;
        names.insert(names.end(), page.scopes().begin(), page.scopes().end());
        token = page.continuationtoken().token();
    }
    co_return names;
}

Task<Result<bool>> ControllerClient::create_stream(StreamName stream, StreamConfig config) {
    pb::StreamConfig request;
    *request.mutable_streaminfo() = info_of(stream);
    put_config(config, request);
    request.set_create_id(new_create_id());
    co_return co_await change(std::nullopt, proto::kCreateStreamMethod, std::move(request),
                              [&](const pb::CreateStreamStatus& reply) -> Result<bool> {
                                  switch (reply.status()) {
                                      case pb::CreateStreamStatus::SUCCESS:
                                          return true;
                                      case pb::CreateStreamStatus::STREAM_EXISTS:
                                          return false;
                                      case pb::CreateStreamStatus::SCOPE_NOT_FOUND:
                                          return no_such_scope(stream.scope);
                                      case pb::CreateStreamStatus::INVALID_STREAM_NAME:
                                          return Error{ErrorCode::kInvalidArgument,
                                                       "'" + stream.stream + "' is not a legal stream name"};
                                      default:
                                          return refused("create stream " + stream.to_string(), reply.status());
                                  }
                              });
}

Task<Result<std::vector<std::string>>> ControllerClient::list_streams(std::string scope) {
    std::vector<std::string> names;
    std::string token;
    while (names.size() < kNamesMax) {
        pb::StreamsInScopeRequest request;
        request.mutable_scope()->set_scope(scope);
        request.mutable_continuationtoken()->set_token(token);
        auto page = co_await ask(proto::kListStreamsInScopeMethod, std::move(request), normally());
        if (!page) {
            if (page.error().is(ErrorCode::kNotFound)) co_return no_such_scope(scope);
            co_return std::move(page).error();
        }
        if (page->status() == pb::StreamsInScopeResponse::SCOPE_NOT_FOUND) co_return no_such_scope(scope);
        if (page->status() != pb::StreamsInScopeResponse::SUCCESS) {
            co_return refused("list the streams of " + scope, page->status());
        }
        if (page->streams().empty()) break;
        for (const pb::StreamInfo& stream : page->streams()) names.push_back(stream.stream());
        token = page->continuationtoken().token();
    }
    co_return names;
}

Task<Result<StreamConfig>> ControllerClient::configuration(StreamName stream) {
    MR_CO_TRY(const StreamKind found, co_await kind(std::move(stream)));
    co_return found.config;
}

Task<Result<StreamKind>> ControllerClient::kind(StreamName stream, std::optional<CallTimeouts> call_timeouts) {
    MR_CO_TRY(const auto reply, co_await ask_about(stream, proto::kGetStreamConfigurationMethod, info_of(stream),
                                                   call_timeouts.value_or(normally())));
    co_return StreamKind{config_of(reply), reply.topic_name()};
}

Task<Result<TopicState>> ControllerClient::topic_state(StreamName stream, CallTimeouts call_timeouts) {
    MR_CO_TRY(const auto reply,
              co_await ask_about(stream, proto::kGetStreamConfigurationMethod, info_of(stream), call_timeouts));
    records::TopicRouting given;
    bool is_sound = given.ParseFromString(reply.topic_routing());
    KeyRouting routing{StreamEpoch{given.epoch()}};
    for (int i = 1; i < given.bounds_size(); i += 2) {
        routing.partitions.push_back({given.bounds(i - 1), given.bounds(i)});
        is_sound = is_sound && given.bounds(i - 1) < given.bounds(i);
    }
    if (!is_sound) co_return Error{ErrorCode::kBadRequest, "the controller's routing of a topic is malformed"};
    co_return TopicState{reply.topic_name().empty() ? nullptr : std::make_shared<KeyRouting>(std::move(routing)),
                         !reply.coming_topic_name().empty(), given.changing()};
}

Task<Result<void>> ControllerClient::change_configuration(StreamName stream, ConfigChange edit) {
    const auto judge = [&](const pb::UpdateStreamStatus& reply) {
        return update_result(stream, reply, "its configuration stays as it is",
                             "the configuration of stream " + stream.to_string() +
                                 " cannot be changed now: another change is in progress");
    };
    // A refusal is worth another attempt only if another update has come first.
    constexpr int kAttempts = 64;
    Result<void> updated;
    std::string expected;
    for (int attempt = 0; attempt < kAttempts; ++attempt) {
        MR_CO_TRY(auto request,
                  co_await ask_about(stream, proto::kGetStreamConfigurationMethod, info_of(stream), normally()));
        *request.mutable_streaminfo() = info_of(stream);
        if (request.SerializeAsString() == expected) break;
        expected = request.SerializeAsString();
        StreamConfig config = config_of(request);
        MR_CO_TRY_VOID(edit(config));
        put_config(config, request);
        request.set_expected_config(expected);
        updated = co_await change(stream, proto::kUpdateStreamMethod, std::move(request), judge);
        if (updated || !updated.error().is(ErrorCode::kFailedPrecondition) || !updated.error().is(ErrorReason::kNone))
            break;
    }
    co_return updated;
}

Task<Result<void>> ControllerClient::truncate(StreamName stream, std::map<SegmentId, std::int64_t> cut) {
    pb::StreamCut request;
    *request.mutable_streaminfo() = info_of(stream);
    for (const auto& [segment, offset] : cut) (*request.mutable_cut())[segment.value] = offset;
    co_return co_await change(
        stream, proto::kTruncateStreamMethod, std::move(request), [&](const pb::UpdateStreamStatus& reply) {
            return update_result(stream, reply, "it cannot be truncated",
                                 "stream " + stream.to_string() +
                                     " cannot be truncated there: the position is before its head for some keys, "
                                     "beyond its end or invalid, or another truncation is in progress");
        });
}

Task<Result<void>> ControllerClient::seal(StreamName stream) {
    co_return co_await change(stream, proto::kSealStreamMethod, info_of(stream),
                              [&](const pb::UpdateStreamStatus& reply) -> Result<void> {
                                  switch (reply.status()) {
                                      case pb::UpdateStreamStatus::SUCCESS:
                                      case pb::UpdateStreamStatus::STREAM_SEALED:
                                          return ok();
                                      case pb::UpdateStreamStatus::STREAM_NOT_FOUND:
                                      case pb::UpdateStreamStatus::SCOPE_NOT_FOUND:
                                          return no_such_stream(stream);
                                      default:
                                          return refused("seal stream " + stream.to_string(), reply.status());
                                  }
                              });
}

Task<Result<void>> ControllerClient::remove(StreamName stream) {
    co_return co_await change(
        stream, proto::kDeleteStreamMethod, info_of(stream), [&](const pb::DeleteStreamStatus& reply) -> Result<void> {
            switch (reply.status()) {
                case pb::DeleteStreamStatus::SUCCESS:
                    return ok();
                case pb::DeleteStreamStatus::STREAM_NOT_FOUND:
                    return no_such_stream(stream);
                case pb::DeleteStreamStatus::STREAM_NOT_SEALED:
                    return Error{ErrorCode::kFailedPrecondition,
                                 "stream " + stream.to_string() + " is not sealed; seal it before deleting it"}
                        .because(ErrorReason::kNotSealed);
                default:
                    return refused("delete stream " + stream.to_string(), reply.status());
            }
        });
}

Task<Result<StreamEpoch>> ControllerClient::start_scale(StreamName stream, std::vector<SegmentId> sealed,
                                                        std::vector<KeyRange> ranges) {
    pb::ScaleRequest request;
    *request.mutable_streaminfo() = info_of(stream);
    for (const SegmentId segment : sealed) request.add_sealedsegments(segment.value);
    for (const KeyRange& range : ranges) {
        auto* entry = request.add_newkeyranges();
        entry->set_start(range.low);
        entry->set_end(range.high);
    }
    request.set_scaletimestamp(runtime_.clock.wall_now().time_since_epoch().count());
    co_return co_await change(
        stream, proto::kScaleMethod, std::move(request), [&](const pb::ScaleResponse& reply) -> Result<StreamEpoch> {
            if (const std::string reason = reply.refusal_reason(); !reason.empty()) {
                return Error{ErrorCode::kFailedPrecondition,
                             "stream " + stream.to_string() + " cannot be scaled this way: " + reason};
            }
            switch (reply.status()) {
                case pb::ScaleResponse::STARTED:
                    return StreamEpoch{reply.epoch()};
                case pb::ScaleResponse::PRECONDITION_FAILED:
                    return Error{
                        ErrorCode::kFailedPrecondition,
                        "stream " + stream.to_string() +
                            " cannot be scaled this way: a segment is no longer current, or fewer segments than the "
                            "stream's minimum would be left"};
                default:
                    return Error{
                        ErrorCode::kFailedPrecondition,
                        "the controller refused to scale stream " + stream.to_string() +
                            ": another scale is in progress, the stream is being sealed, or the ranges do not fit"};
            }
        });
}

Task<Result<bool>> ControllerClient::scale_done(StreamName stream, StreamEpoch epoch) {
    pb::ScaleStatusRequest request;
    *request.mutable_streaminfo() = info_of(stream);
    request.set_epoch(epoch.number());
    MR_CO_TRY(auto reply, co_await ask_about(stream, proto::kCheckScaleMethod, std::move(request), normally()));
    switch (reply.status()) {
        case pb::ScaleStatusResponse::IN_PROGRESS:
            co_return false;
        case pb::ScaleStatusResponse::SUCCESS:
            co_return true;
        default:
            co_return Error{ErrorCode::kInternal,
                            "the controller cannot say whether stream " + stream.to_string() + " has left epoch " +
                                to_string(epoch),
                            Fate::kUnknown};
    }
}

Task<Result<std::vector<SegmentRange>>> ControllerClient::current_segments(StreamName stream,
                                                                           CallTimeouts call_timeouts) {
    MR_CO_TRY(auto reply, co_await ask_about(stream, proto::kGetCurrentSegmentsMethod, info_of(stream), call_timeouts));
    co_return tiling(reply, controllers_.answered_last(), stream);
}

Task<Result<std::vector<SegmentRange>>> ControllerClient::epoch_segments(StreamName stream, StreamEpoch epoch) {
    pb::GetEpochSegmentsRequest request;
    *request.mutable_streaminfo() = info_of(stream);
    request.set_epoch(epoch.number());
    auto reply = co_await ask(proto::kGetEpochSegmentsMethod, std::move(request), normally());
    if (!reply && reply.error().is(ErrorCode::kNotFound)) {
        co_return Error{ErrorCode::kNotFound, "stream " + stream.to_string() + " does not exist, or has no epoch " +
                                                  to_string(epoch) + ", or was truncated far beyond it"};
    }
    if (!reply) co_return std::move(reply).error();
    co_return tiling(*reply, controllers_.answered_last(), stream);
}

Task<Result<std::map<SegmentId, std::int64_t>>> ControllerClient::head(StreamName stream) {
    return get_segments(std::move(stream), 0);
}

Task<Result<std::map<SegmentId, std::int64_t>>> ControllerClient::segments_at(StreamName stream, std::int64_t unix_ms) {
    return get_segments(std::move(stream), std::max<std::int64_t>(unix_ms, 1));
}

Task<Result<std::map<SegmentId, std::int64_t>>> ControllerClient::get_segments(StreamName stream,
                                                                               std::int64_t timestamp) {
    pb::GetSegmentsRequest request;
    request.set_timestamp(timestamp);
    *request.mutable_streaminfo() = info_of(stream);
    MR_CO_TRY(auto reply, co_await ask_about(stream, proto::kGetSegmentsMethod, std::move(request), normally()));
    std::map<SegmentId, std::int64_t> offsets;
    for (const auto& location : reply.segments()) {
        // Skip waiting segments (negative offset). The reader finds them later as successors.
        if (location.offset() >= 0) offsets.emplace(SegmentId{location.segmentid().segmentid()}, location.offset());
    }
    co_return offsets;
}

Task<Result<std::vector<SegmentId>>> ControllerClient::segments_between(StreamName stream,
                                                                        std::map<SegmentId, std::int64_t> from,
                                                                        std::map<SegmentId, std::int64_t> to) {
    pb::StreamCutRange request;
    *request.mutable_streaminfo() = info_of(stream);
    for (const auto& [segment, offset] : from) (*request.mutable_from())[segment.value] = offset;
    for (const auto& [segment, offset] : to) (*request.mutable_to())[segment.value] = offset;
    MR_CO_TRY(const auto reply,
              co_await ask_about(stream, proto::kGetSegmentsBetweenMethod, std::move(request), normally()));
    std::vector<SegmentId> segments;
    for (const pb::SegmentId& segment : reply.segments()) segments.push_back(SegmentId{segment.segmentid()});
    std::ranges::sort(segments);
    co_return segments;
}

Task<Result<std::vector<Successor>>> ControllerClient::successors(StreamName stream, SegmentId segment,
                                                                  CallTimeouts call_timeouts) {
    MR_CO_TRY(auto reply, co_await ask_about(stream, proto::kGetSegmentsImmediatelyFollowingMethod,
                                             id_of(stream, segment), call_timeouts));
    std::vector<Successor> successors;
    for (const auto& entry : reply.segments()) {
        Successor successor{range_of(entry.segment()), {}};
        for (const std::int64_t id : entry.value()) successor.predecessors.push_back(SegmentId{id});
        if (successor.segment.id <= segment) {
            co_return Error{ErrorCode::kInternal, "controller " + controllers_.answered_last() + " names " +
                                                      segment_name(stream, successor.segment.id) + " as successor of " +
                                                      segment_name(stream, segment) + ", which is not older"};
        }
        successors.push_back(std::move(successor));
    }
    std::sort(successors.begin(), successors.end(),
              [](const Successor& a, const Successor& b) { return a.segment.range < b.segment.range; });
    co_return successors;
}

Task<Result<Endpoint>> ControllerClient::segment_endpoint(StreamName stream, SegmentId segment) {
    CallTimeouts call_timeouts = briefly();
    call_timeouts.held = kLocationHeldMax;
    MR_CO_TRY(auto reply, co_await ask_about(stream, proto::kGetUriMethod, id_of(stream, segment), call_timeouts));
    if (reply.endpoint().empty() || reply.port() <= 0 || reply.port() > 65535) {
        co_return Error{ErrorCode::kUnavailable, "controller " + controllers_.answered_last() +
                                                     " knows no segment store for " + segment_name(stream, segment)};
    }
    co_return Endpoint{reply.endpoint(), static_cast<std::uint16_t>(reply.port())};
}

}  // namespace millrace::client
