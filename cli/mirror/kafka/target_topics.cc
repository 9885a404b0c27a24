// SPDX-License-Identifier: Apache-2.0
#include "cli/mirror/kafka/target_topics.h"

#include <algorithm>

#include "cli/mirror/copy_calls.h"
#include "client/control/call_into.h"
#include "client/streams/segment_questions.h"
#include "common/base/text.h"
#include "common/runtime/at_once.h"

namespace millrace::mirror {
namespace {

// The controller's refusals are final, but the mirror retries their code.
Error as_cause(Error error, const std::string& doing) {
    const bool is_refusal = error.is(ErrorCode::kFailedPrecondition) && error.fate() == Fate::kNotApplied;
    return Error{is_refusal ? ErrorCode::kInvalidArgument : error.code(), "cannot " + doing + ": " + error.detail()};
}

}  // namespace

records::TopicRequest TargetTopics::request_for(const TopicCopy& topic) const {
    records::TopicRequest request;
    request.set_scope(scope_);
    request.set_topic(topic.name);
    request.set_id(topic.id);
    return request;
}

Task<Result<records::Topic>> TargetTopics::call(const proto::TopicCall& method, records::TopicRequest request) {
    return client::ask(target_.controller, method, std::move(request), target_.controller.for_workflow());
}

Task<Result<std::vector<std::string>>> TargetTopics::list_copies(std::function<bool(const std::string&)> is_wanted) {
    std::vector<std::string> wanted;
    records::TopicsRequest request;
    request.set_scope(scope_);
    do {
        const auto page = co_await client::ask(target_.controller, proto::kListTopicsMethod, request);
        if (!page && page.error().is(ErrorCode::kNotFound)) break;
        if (!page) co_return Error{page.error()}.while_doing("listing the target's topics");
        for (const records::Topic& topic : page->topics()) {
            if (is_wanted(topic.name())) wanted.push_back(topic.name());
        }
        request.set_token(page->token());
    } while (!request.token().empty());
    std::vector<std::string> copies;
    const auto look_at = [&](const std::string& name) -> Task<Result<void>> {
        const auto copy = co_await describe_copy(target_.controller, {scope_, stream_of_topic(name)});
        if (copy && !copy->finished()) copies.push_back(name);
        co_return copy || copy.error().is(ErrorCode::kNotFound) ? ok() : copy.error();
    };
    MR_CO_TRY_VOID(co_await for_each_at_once(std::move(wanted), look_at, 16));
    co_return copies;
}

Task<Result<void>> TargetTopics::create(records::TopicRequest request) {
    request.set_copy_of(request.topic());
    request.set_validate_only(is_dry_run_);
    Result<records::Topic> created = co_await call(proto::kCreateTopicMethod, request);
    if (!created && created.error().is(ErrorCode::kNotFound)) {
        if (is_dry_run_) co_return ok();
        MR_CO_TRY_VOID(co_await target_.controller.create_scope(scope_));
        created = co_await call(proto::kCreateTopicMethod, request);
    }
    co_return created || created.error().is(ErrorCode::kAlreadyExists)
        ? ok()
        : as_cause(created.error(), "create the mirror topic");
}

Task<Result<TargetTopics::Shape>> TargetTopics::adjust(const TopicCopy& topic, SourceTopic source,
                                                       SourceConfig config) {
    const std::int32_t partitions = source.partitions;
    const TopicSettings& settings = config.settings;
    records::TopicRequest wanted = request_for(topic);
    wanted.set_partitions(partitions);
    wanted.set_kafka_hash(config.id.empty() || config.hash == "kafka");
    // A copy takes new limits only from a mirror, which this field shows.
    wanted.set_size_rule(records::SIZE_OF_PARTITION);
    for (const auto& [name, value] : settings) {
        records::TopicRequest::Change& change = *wanted.add_settings();
        change.set_name(name);
        change.set_value(value);
        if (config.defaults.contains(name)) *wanted.add_defaults() = change;
    }
    Result<records::Copy> copy = co_await describe_copy(target_.controller, topic.stream);
    if (!copy && copy.error().is(ErrorCode::kNotFound) && topic.id == 0) {
        records::TopicRequest creation = wanted;
        creation.set_replicas(source.replicas);
        MR_CO_TRY_VOID(co_await create(std::move(creation)));
        if (is_dry_run_) co_return Shape{};
        copy = co_await describe_copy(target_.controller, topic.stream);
    }
    MR_CO_TRY_VOID(copy);
    if (copy->topic() != topic.name || copy->source() != topic.name) {
        co_return Error{ErrorCode::kAlreadyExists, "the stream " + topic.stream.to_string() +
                                                       " exists, and does not mirror this topic. " + kTargetMayBeLive};
    }
    if (copy->finished()) {
        Shape shape{.is_finished = true};
        if (topic.id != 0) co_return shape;
        MR_CO_TRY(const records::Topic found, co_await call(proto::kDescribeTopicMethod, request_for(topic)));
        for (const auto& partition : found.partitions()) shape.partitions.emplace_back(partition.first_segment());
        co_return shape;
    }

    records::TopicRequest question = request_for(topic);
    question.set_with_offsets(is_dry_run_);
    MR_CO_TRY(records::Topic found, co_await call(proto::kDescribeTopicMethod, std::move(question)));
    if (found.partitions_size() > partitions) {
        co_return made_anew("it has " + counted(static_cast<std::size_t>(partitions), "partition") +
                            ", and the mirror topic has " + std::to_string(found.partitions_size()));
    }
    wanted.set_id(found.id());
    // A copy that was created below feature level 5 has no replicas. It keeps its rules until a setting changes.
    const bool inherits_others = found.replicas() > 0 && !std::ranges::equal(found.inherited(), config.defaults, {}, {},
                                                                             &TopicSettings::value_type::first);
    if ((settings_of(found) != settings || inherits_others) && !is_dry_run_) {
        wanted.set_replace_settings(true);
        const auto changed = co_await call(proto::kChangeTopicMethod, wanted);
        if (!changed) co_return as_cause(changed.error(), "copy the source's settings");
    }
    if (found.partitions_size() < partitions && !is_dry_run_) {
        wanted.clear_settings();
        Result<records::Topic> grown = co_await call(proto::kPartitionTopicMethod, wanted);
        if (!grown) co_return as_cause(grown.error(), "follow the source's new partitions without a new mirror topic");
        found = std::move(*grown);
    }
    Shape shape{
        .id = found.id(), .copy = std::move(*copy), .has_other_hash = found.kafka_hash() != wanted.kafka_hash()};
    for (const auto& partition : found.partitions()) {
        if (is_dry_run_ && partition.end_offset() < 0)
            co_return Error{ErrorCode::kUnavailable, "a partition of the mirror topic does not answer"};
        shape.partitions.emplace_back(partition.first_segment());
        shape.ends.push_back(partition.end_offset());
    }
    co_return shape;
}

Task<Result<void>> TargetTopics::move_head(TopicCopy& topic) {
    std::vector<std::pair<PartitionCopy*, std::int64_t>> moved;
    for (PartitionCopy& partition : topic.partitions) {
        if (partition.start > partition.start_at_head) moved.emplace_back(&partition, partition.start);
    }
    if (moved.empty()) co_return ok();
    records::TopicRequest request = request_for(topic);
    MR_CO_TRY(const records::Topic described, co_await call(proto::kDescribeTopicMethod, request));
    MR_CO_TRY(const auto current,
              co_await target_.controller.current_segments(topic.stream, target_.controller.normally()));
    client::SegmentQuestions questions{target_};
    // A partition of a copy has one current segment, and older ones if the topic has gained partitions.
    const auto locate = [&](const auto& one) -> Task<Result<void>> {
        const std::int32_t index = one.first->name.index;
        std::vector<SegmentId> newest_first;
        for (const client::SegmentRange& segment : current) {
            if (index < described.partitions_size() && segment.range.low == described.partitions(index).low())
                newest_first.push_back(segment.id);
        }
        newest_first.push_back(one.first->segment);
        for (const SegmentId segment : newest_first) {
            const auto info = co_await questions.info(topic.stream, segment);
            if (!info && !info.error().is(ErrorCode::kNotFound)) co_return info.error();
            if (!info || info->start_offset == 0) continue;
            // Cleaned records lie before the segment's start.
            MR_CO_TRY(const std::int64_t first,
                      co_await questions.first_position(topic.stream, segment, info->start_offset, 0));
            if (first == 0) continue;
            records::TopicRequest::Position& position = *request.add_positions();
            position.set_partition(index);
            position.set_segment(segment.value);
            position.set_position(first);
            position.set_with_older(true);
            break;
        }
        co_return ok();
    };
    MR_CO_TRY_VOID(co_await for_each_at_once(moved, locate));
    // The controller refuses to truncate a topic that only compacts.
    if (!request.positions().empty() && to_partition_settings(topic.settings, 0).deletes)
        MR_CO_TRY_VOID(co_await call(proto::kTruncateTopicMethod, std::move(request)));
    for (const auto& [partition, start] : moved) partition->start_at_head = start;
    co_return ok();
}

}  // namespace millrace::mirror
