// SPDX-License-Identifier: Apache-2.0
#include "client/streams/topic_calls.h"

#include <algorithm>
#include <utility>

#include "client/control/call_into.h"
#include "client/streams/stream_admin.h"
#include "common/base/error_reasons.h"
#include "common/model/topic_settings.h"
#include "proto/records/topic_calls.pb.h"

namespace millrace::client {

namespace {

Result<records::TopicRequest> topic_request(const std::string& scope, const std::string& topic) {
    MR_TRY_VOID(check_user_name("scope", scope));
    MR_TRY_VOID(check_topic_name(topic));
    records::TopicRequest request;
    request.set_scope(scope);
    request.set_topic(topic);
    request.set_by_stream(true);
    return request;
}

// The check also keeps text that is not UTF-8 out of the request.
Result<void> add_setting(records::TopicRequest& request, const std::string& name,
                         const std::optional<std::string>& value) {
    if (value || find_topic_setting(name) == nullptr) MR_TRY_VOID(checked_topic_setting(name, value.value_or("")));
    records::TopicRequest::Change& change = *request.add_settings();
    change.set_name(name);
    change.set_value(value.value_or(""));
    if (!value) change.set_operation(records::TopicRequest::Change::REMOVE);
    return ok();
}

Task<Result<records::Topic>> call_for_topic(ControllerClient& controller, const proto::TopicCall& method,
                                            records::TopicRequest request, CallTimeouts timeouts) {
    Result<records::Topic> answer = co_await ask(controller, method, request, timeouts);
    if (answer) co_return answer;
    const Error& error = answer.error();
    // Only a call within the server keeps this code.
    if (error.is(ErrorCode::kInUse)) co_return Error{ErrorCode::kFailedPrecondition, error.detail()};
    if (error.is(ErrorCode::kUnsupported))
        co_return Error{error.code(), "the controller has no topics: it is an older Millrace, or another program"};
    if (!error.is(ErrorCode::kNotFound)) co_return error;
    if (&method == &proto::kCreateTopicMethod) co_return does_not_exist(Missing::Kind::kScope, request.scope());
    co_return does_not_exist(Missing::Kind::kStream, request.scope() + "/" + request.topic());
}

}  // namespace

Task<Result<bool>> create_topic(ClientCore& client, std::string scope, std::string topic, TopicConfig config) {
    MR_CO_TRY(records::TopicRequest request, topic_request(scope, topic));
    MR_CO_TRY_VOID(check_partition_count(config.partitions));
    config.stream.min_segments = std::max(config.stream.min_segments, config.partitions);
    MR_CO_TRY_VOID(check_config(config.stream));
    for (const auto& [name, value] : config.settings) MR_CO_TRY_VOID(add_setting(request, name, value));
    request.set_partitions(config.partitions);
    request.set_config(serialized_config(config.stream));
    request.set_request(client.runtime.random.next());
    request.set_kafka_hash(config.kafka_hash);
    const auto created = co_await call_for_topic(client.controller, proto::kCreateTopicMethod, std::move(request),
                                                 client.controller.for_workflow());
    if (created && created->kafka_hash() != config.kafka_hash) {
        co_return Error{
            ErrorCode::kUnsupported,
            "the server has created the topic without Kafka's hash. Delete the topic, and upgrade the server",
            Fate::kUnknown};
    }
    if (created || created.error().is(ErrorCode::kAlreadyExists)) co_return created.ok();
    co_return created.error();
}

Task<Result<TopicDescription>> describe_topic(ClientCore& client, StreamName stream) {
    MR_CO_TRY(records::TopicRequest request, topic_request(stream.scope, stream.stream));
    request.set_with_offsets(true);
    // The controller waits up to ten seconds for the stores.
    CallTimeouts timeouts = client.controller.normally();
    timeouts.reply = std::chrono::seconds{11};
    MR_CO_TRY(const records::Topic topic,
              co_await call_for_topic(client.controller, proto::kDescribeTopicMethod, std::move(request), timeouts));
    TopicDescription description{
        .name = topic.name(), .scale_waits = topic.scale_waits(), .kafka_hash = topic.kafka_hash()};
    const auto known = [](std::int64_t offset) { return offset < 0 ? std::nullopt : std::optional{offset}; };
    for (const records::Topic::Partition& one : topic.partitions()) {
        description.partitions.push_back({SegmentId{one.first_segment()}, KeyRange{one.low(), one.high()},
                                          known(one.start_offset()), known(one.end_offset()), one.prelude_bytes()});
    }
    for (const records::Topic::Setting& one : topic.settings()) description.settings.emplace(one.name(), one.value());
    co_return description;
}

Task<Result<void>> change_topic_settings(ClientCore& client, StreamName stream, TopicSettingChanges changes) {
    MR_CO_TRY(records::TopicRequest request, topic_request(stream.scope, stream.stream));
    for (const auto& [name, value] : changes) MR_CO_TRY_VOID(add_setting(request, name, value));
    MR_CO_TRY_VOID(co_await call_for_topic(client.controller, proto::kChangeTopicMethod, std::move(request),
                                           client.controller.for_workflow()));
    co_return ok();
}

Task<Result<PartitionChange>> set_partitions(ClientCore& client, StreamName stream, std::int32_t partitions,
                                             bool converts, bool only_plan) {
    MR_CO_TRY(records::TopicRequest request, topic_request(stream.scope, stream.stream));
    MR_CO_TRY_VOID(check_partition_count(partitions));
    request.set_partitions(partitions);
    request.set_converts(converts);
    request.set_keeps_keys(true);
    request.set_validate_only(only_plan);
    MR_CO_TRY(const records::Topic topic,
              co_await call_for_topic(client.controller, proto::kPartitionTopicMethod, std::move(request),
                                      client.controller.for_workflow()));
    co_return PartitionChange{topic.partitions_before(), topic.containers_before(), topic.containers()};
}

Task<Result<void>> change_topic_limits(ControllerClient& controller, StreamName stream, TopicSettingChanges limits) {
    MR_CO_TRY(records::TopicRequest request, topic_request(stream.scope, stream.stream));
    for (const auto& [name, value] : limits) {
        MR_CO_TRY_VOID(add_setting(request, name, value.value_or("-1")));
        request.mutable_settings()->rbegin()->set_lifts(!value);
    }
    MR_CO_TRY_VOID(
        co_await call_for_topic(controller, proto::kChangeTopicMethod, std::move(request), controller.for_workflow()));
    co_return ok();
}

Task<Result<bool>> truncate_topic(ControllerClient& controller, TopicTruncation truncation) {
    const StreamName& stream = truncation.position.stream;
    MR_CO_TRY(const StreamKind kind, co_await controller.kind(stream));
    if (kind.topic.empty()) co_return false;
    MR_CO_TRY(records::TopicRequest request, topic_request(stream.scope, stream.stream));
    records::TopicRequest::Cut& cut = *request.mutable_cut();
    for (const auto& [segment, position] : truncation.position.offsets) {
        cut.add_segments(segment.value);
        cut.add_positions(position);
    }
    cut.set_is_tail(truncation.is_tail);
    cut.set_time_ms(truncation.time_ms);
    if (truncation.is_tail) {
        // With offsets, a copy of the request that arrives late deletes no newer record.
        MR_CO_TRY(const records::Topic topic,
                  co_await call_for_topic(controller, proto::kDescribeTopicMethod, request, controller.for_workflow()));
        request.set_id(topic.id());
        for (int index = 0; index < topic.partitions_size() && topic.partitions(index).has_stable_offset(); ++index) {
            records::TopicRequest::Start& start = *request.add_starts();
            start.set_partition(index);
            start.set_offset(topic.partitions(index).stable_offset());
        }
    }
    MR_CO_TRY_VOID(co_await call_for_topic(controller, proto::kTruncateTopicMethod, std::move(request),
                                           controller.for_workflow()));
    co_return true;
}

Task<Result<std::string>> schema_name_of(ControllerClient& controller, StreamName stream) {
    if (stream.stream.find('.') == std::string::npos) co_return stream.stream;
    const Result<StreamKind> kind = co_await controller.kind(stream);
    // A schema may come before its stream.
    if (!kind && !kind.error().is(ErrorCode::kNotFound)) co_return kind.error();
    co_return kind && !kind->topic.empty() ? kind->topic : stream.stream;
}

}  // namespace millrace::client
