// SPDX-License-Identifier: Apache-2.0
//
// The calls that put a question to each partition: ListOffsets, DeleteRecords and DescribeLogDirs.
#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "common/telemetry/audit.h"
#include "proto/controller/methods.h"
#include "proto/records/topic_calls.pb.h"
#include "server/kafka/handlers.h"
#include "server/kafka/mirror_answers.h"
#include "server/kafka/targets.h"

namespace millrace::kafka::port {
namespace {

using topics::Partitions;

// Each later version adds one special timestamp.
constexpr Version kLastWithTwoSpecialTimestamps = 6;
// A node runs few readings of preludes at a time, so one request takes only this part of the usual searches.
constexpr std::size_t kPreludeSearchParts = 4;

Task<topics::Found> find_offset(ContainerHandle container, std::string partition, std::int64_t timestamp) {
    if (timestamp >= 0) co_return co_await Partitions::find_time(container, std::move(partition), timestamp);
    if (timestamp == kOffsetOfMaxTimestamp)
        co_return co_await Partitions::find_latest_time(container, std::move(partition));
    topics::Found found{Partitions::describe(*container, partition)};
    if (timestamp != kLatestTieredOffset)
        found.offset = timestamp == kLatestOffset ? found.end_offset : found.start_offset;
    co_return found;
}

// A consumer of committed records must not get an offset behind an open transaction.
void hide_unstable(std::int64_t timestamp, topics::Found& found) {
    if (timestamp == kLatestOffset)
        found.offset = found.stable_offset;
    else if (timestamp != kEarliestOffset && found.offset >= found.stable_offset)
        found.offset = found.timestamp_ms = -1;
}

// Corrects the container's answer if the prelude has an earlier one.
Task<Failure> look_in_prelude(Exchange& exchange, const Target& target, std::int64_t timestamp, topics::Found& found,
                              Deadline deadline) {
    if (timestamp == kEarliestOffset) found.offset = target.partition().start(found.start_offset);
    if (timestamp < 0) co_return Failure{};
    const Result<void> done =
        co_await exchange.shared().preludes.find_time(target.topic, target.index, timestamp, found, deadline);
    co_return done ? Failure{} : prelude_failure(done.error());
}

// Names the place at which a truncation of the stream makes the offset the start, if that lies in the prelude.
Task<Failure> cut_prelude(Exchange& exchange, const Target& target, std::int64_t offset, topics::Position& position,
                          Deadline deadline) {
    const Topic::Partition& partition = target.partition();
    if (offset >= partition.first_offset || offset <= partition.start(position.start_offset)) co_return Failure{};
    const auto kept = co_await exchange.shared().preludes.find({target.topic, target.index, offset}, 0, deadline);
    if (!kept) co_return prelude_failure(kept.error());
    position.segments = {{*kept ? (*kept)->segment : partition.first_segment, *kept ? (*kept)->position : 0}};
    co_return Failure{};
}

void fail_remaining(std::span<Target> targets, const Failure& failure) {
    for (Target& target : targets) {
        if (!target.failure) target.failure = failure;
    }
}

// The controller cuts the partitions, so that it and the stream's readers know the new head. The reply has the starts
// that the containers show afterwards.
Task<DeleteRecordsResponse::Topic> delete_records(Exchange& exchange, DeleteRecordsRequest::Topic asked,
                                                  Deadline deadline) {
    const Caller& caller = exchange.caller();
    const FoundTopic found = co_await exchange.find_topic(asked.name, Permission::kReadUpdate);
    std::vector<Target> targets;
    for (const auto& partition : asked.partitions) {
        Target& target = targets.emplace_back(found, partition.partition_index);
        if (!target.failure && partition.offset < kLatestOffset) target.failure = {Code::kOffsetOutOfRange};
    }
    if (found.topic && !found.topic->applied.deletes)
        fail_remaining(targets, {Code::kPolicyViolation, "the topic's cleanup.policy does not have 'delete'"});

    std::vector<topics::Position> positions(targets.size());
    const auto locate = [&](std::size_t place, ContainerHandle container) -> Task<topics::Answer> {
        const Topic::Partition& partition = targets[place].partition();
        const topics::Answer present = Partitions::describe(*container, partition.name);
        std::int64_t& offset = asked.partitions[place].offset;
        if (offset == kLatestOffset) offset = present.end_offset;
        positions[place] = {present, {}, {}};
        if (offset >= partition.first_offset)
            positions[place] = co_await Partitions::position_of(container, partition.name, offset);
        co_return positions[place];
    };
    co_await ask_partitions(exchange, targets, deadline, locate);

    records::TopicRequest request;
    for (std::size_t place = 0; place < targets.size(); ++place) {
        Target& target = targets[place];
        if (!target.failure)
            target.failure =
                co_await cut_prelude(exchange, target, asked.partitions[place].offset, positions[place], deadline);
        if (target.failure) continue;
        if (asked.partitions[place].offset >= target.partition().first_offset) {
            auto& start = *request.add_starts();
            start.set_partition(target.index);
            start.set_offset(asked.partitions[place].offset);
        }
        for (const topics::Position::InSegment& cut : positions[place].segments) {
            auto& one = *request.add_positions();
            one.set_partition(target.index);
            one.set_segment(cut.id.value);
            one.set_position(std::max<std::int64_t>(cut.position, 0));
            one.set_with_older(true);
        }
    }
    TopicHandle truncated = found.topic;
    if (!request.positions().empty() || !request.starts().empty()) {
        request.set_scope(caller.scope);
        request.set_topic(asked.name);
        request.set_id(found.topic->id);
        const auto done =
            co_await exchange.shared().control.call(proto::kTruncateTopicMethod, request, deadline, caller.credentials);
        if (!done) fail_remaining(targets, failure_of(done.error(), Code::kOffsetOutOfRange));
        if (done) truncated = exchange.shared().topics.to_topic(caller.scope, *done);
        if (std::ranges::any_of(found.topic->partitions, &Topic::Partition::prelude_bytes))
            co_await exchange.shared().topics.refresh();
    }

    std::vector<std::int64_t> starts(targets.size());
    const auto read_start = [&](std::size_t place, ContainerHandle container) -> Task<topics::Answer> {
        const topics::Answer answer = Partitions::describe(*container, targets[place].partition().name);
        starts[place] =
            truncated->partitions[static_cast<std::size_t>(targets[place].index)].start(answer.start_offset);
        co_return answer;
    };
    const auto read_starts = [&]() -> Task<Result<void>> {
        co_await ask_partitions(exchange, targets, deadline, read_start);
        co_return ok();
    };
    std::vector<std::size_t> tried;
    std::string detail;
    for (std::size_t place = 0; place < targets.size(); ++place) {
        if (targets[place].failure) continue;
        detail += (tried.empty() ? "" : " ") + std::to_string(targets[place].index) + ":" +
                  std::to_string(asked.partitions[place].offset);
        tried.push_back(place);
    }
    if (!tried.empty()) {
        const std::string user{caller.name()};
        const std::string object = caller.scope + "/" + stream_of_topic(asked.name);
        const auto judge = [&](const Result<void>&) -> audit::Outcome {
            for (const std::size_t place : tried) {
                if (const Failure& failure = targets[place].failure)
                    return {audit::Outcome::Kind::kUnknown, std::string{to_string(failure.code)}};
            }
            return {};
        };
        const Result<void> logged = co_await audit::change<void>({.user = user,
                                                                  .peer = caller.credentials.peer,
                                                                  .action = "DeleteRecords",
                                                                  .object = object,
                                                                  .detail = detail},
                                                                 read_starts(), judge);
        if (!logged) fail_remaining(targets, failure_of(logged.error()));
    }

    DeleteRecordsResponse::Topic answer{std::move(asked.name)};
    for (std::size_t place = 0; place < targets.size(); ++place) {
        const Target& target = targets[place];
        answer.partitions.push_back({target.index, target.failure ? -1 : starts[place], exchange.note(target.failure)});
    }
    co_return answer;
}

}  // namespace

Task<ListOffsetsResponse> serve(Exchange& exchange, ListOffsetsRequest request) {
    if (asks_by_age(exchange, request)) co_return co_await list_by_age(exchange, std::move(request));
    const std::int64_t lowest = kEarliestOffset - std::max(exchange.version() - kLastWithTwoSpecialTimestamps, 0);
    std::vector<Target> targets;
    std::vector<std::int64_t> timestamps;
    std::map<std::pair<std::string_view, std::int32_t>, std::size_t> places;
    for (const auto& topic : request.topics) {
        const FoundTopic found = co_await exchange.find_topic(topic.name, Permission::kRead);
        for (const auto& partition : topic.partitions) {
            const auto [first, is_new] = places.try_emplace({topic.name, partition.partition_index}, targets.size());
            Failure& failure = targets.emplace_back(found, partition.partition_index).failure;
            // Tiering is invisible to clients, so all records count as local.
            timestamps.push_back(partition.timestamp == kEarliestLocalOffset ? kEarliestOffset : partition.timestamp);
            if (!failure && partition.timestamp < lowest)
                failure = {Code::kUnsupportedVersion, "this version of ListOffsets has no such special timestamp"};
            if (!is_new)
                targets[first->second].failure = failure = {Code::kInvalidRequest, "the request repeats a partition"};
        }
    }
    // A caller without permission must not use up the rates of the scope.
    if (std::ranges::any_of(targets, [](const Target& one) { return !one.failure; })) {
        if (!co_await exchange.pay(RequestKind::kRead, {}, 0, Deadline::after(exchange.clock(), kProofLimit)))
            fail_remaining(targets, {Code::kRequestTimedOut, "the scope is over its limits; ask less often"});
    }
    std::vector<topics::Found> answers(targets.size());
    const auto find = [&](std::size_t place, ContainerHandle container) -> Task<topics::Answer> {
        answers[place] = co_await find_offset(container, targets[place].partition().name, timestamps[place]);
        if (request.isolation_level == Isolation::kReadCommitted) hide_unstable(timestamps[place], answers[place]);
        co_return answers[place];
    };
    co_await ask_partitions(exchange, targets, Deadline::after(exchange.clock(), kProofLimit), find);
    const Deadline preludes_by = Deadline::after(exchange.clock(), kProofLimit);
    const auto correct = [&](std::size_t place) -> Task<void> {
        Target& target = targets[place];
        if (!target.failure && target.partition().prelude_bytes > 0)
            target.failure = co_await look_in_prelude(exchange, target, timestamps[place], answers[place], preludes_by);
    };
    co_await search_at_once(exchange.shared(), targets.size(), kPreludeSearchParts, correct);

    ListOffsetsResponse response;
    std::size_t place = 0;
    for (const auto& topic : request.topics) {
        response.topics.push_back({topic.name});
        for (const auto& partition : topic.partitions) {
            const Failure& failure = targets[place].failure;
            const topics::Found found = failure ? topics::Found{} : answers[place];
            response.topics.back().partitions.push_back(
                {partition.partition_index, exchange.note(failure), found.timestamp_ms, found.offset});
            // Version 0 asks for places from which a consumer misses no later record.
            if (exchange.version() == 0 && !failure && partition.max_num_offsets > 0)
                response.topics.back().partitions.back().old_style_offsets = {found.offset < 0 ? found.end_offset
                                                                                               : found.offset};
            ++place;
        }
    }
    co_return response;
}

Task<DeleteRecordsResponse> serve(Exchange& exchange, DeleteRecordsRequest request) {
    const Deadline deadline = exchange.deadline_of(request.timeout_ms);
    co_await exchange.shared().topics.refresh();
    DeleteRecordsResponse response;
    for (auto& topic : request.topics)
        response.topics.push_back(co_await delete_records(exchange, std::move(topic), deadline));
    co_return response;
}

// Lists the readable partitions that this node serves, as if they lay in one directory.
Task<DescribeLogDirsResponse> serve(Exchange& exchange, DescribeLogDirsRequest request) {
    const Caller& caller = exchange.caller();
    co_await exchange.shared().topics.refresh();
    DescribeLogDirsResponse response{.results = {{.log_dir = "/" + caller.scope}}};
    auto& directory = response.results.front();
    const auto all = co_await exchange.shared().topics.list(caller.scope);
    if (!all) {
        directory.error_code = exchange.note({Code::kKafkaStorageError, all.error().detail()});
        co_return response;
    }
    std::map<std::string_view, std::set<std::int32_t>> wanted;
    if (request.topics) {
        for (const auto& topic : *request.topics)
            wanted[topic.topic].insert(topic.partitions.begin(), topic.partitions.end());
    }
    std::size_t count = 0;
    for (const TopicHandle& topic : **all) count += topic->partitions.size();
    if (!co_await exchange.reserve_for_list(count * 4 * sizeof(Target))) co_return response;
    std::vector<Target> targets;
    for (const TopicHandle& topic : **all) {
        if (!caller.may(Permission::kRead, auth::stream_resource(caller.scope, topic->name))) continue;
        for (std::int32_t index = 0; std::cmp_less(index, topic->partitions.size()); ++index) {
            if (!request.topics || wanted[topic->name].contains(index)) targets.emplace_back(FoundTopic{topic}, index);
        }
    }
    std::vector<std::int64_t> sizes(targets.size());
    const auto measure = [&](std::size_t place, ContainerHandle container) -> Task<topics::Answer> {
        const topics::Description description = Partitions::describe(*container, targets[place].partition().name);
        sizes[place] = description.stored_bytes + targets[place].partition().prelude_bytes;
        co_return description;
    };
    co_await ask_partitions(exchange, targets, Deadline::after(exchange.clock(), kProofLimit), measure);
    for (std::size_t place = 0; place < targets.size(); ++place) {
        const Target& target = targets[place];
        if (target.failure) continue;
        if (directory.topics.empty() || directory.topics.back().name != target.topic->name)
            directory.topics.push_back({target.topic->name});
        directory.topics.back().partitions.push_back({target.index, sizes[place]});
    }
    co_return response;
}

}  // namespace millrace::kafka::port
