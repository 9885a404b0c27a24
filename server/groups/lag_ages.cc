// SPDX-License-Identifier: Apache-2.0
#include "server/groups/lag_ages.h"

#include <algorithm>

#include "common/kafka/batch.h"
#include "proto/controller/methods.h"
#include "server/groups/local_groups.h"

namespace millrace::kafka::group_service {
namespace {

constexpr std::int64_t kNoRecordLeft = -1;
constexpr std::size_t kTimesInOneCall = 256;
constexpr std::chrono::seconds kTimesLimit{15};
// The searches of clients need the other places.
constexpr std::size_t kTimeSearchParts = 4;
constexpr int kMarkersSkippedMax = 8;

// A consumer often leaves the last marker of a transaction uncommitted, so markers have no age.
Task<std::int64_t> time_of_next_record(Loop& loop, ContainerHandle container, std::string partition,
                                       std::int64_t offset) {
    for (int batches = 0; batches <= kMarkersSkippedMax; ++batches) {
        const topics::FetchRequest request{.offset = offset, .bytes_max = 1};
        const topics::Fetched fetched = co_await loop.partitions.fetch(container, partition, request);
        if (fetched.status != topics::Status::kOk) break;
        if (fetched.bytes == 0) co_return kNoRecordLeft;
        ByteBuffer head;
        for (auto piece = fetched.pieces.begin(); piece != fetched.pieces.end() && head.size() < kBatchHeaderBytes;
             ++piece)
            head.append(ByteView{*piece}.first(std::min(piece->size(), kBatchHeaderBytes)));
        const Result<BatchHeader> header = read_batch_header(head.view());
        if (!header) break;
        if (!header->control && header->count > 0)
            co_return std::max<std::int64_t>(
                header->max_timestamp >= 0 ? header->max_timestamp : header->base_timestamp, 0);
        offset = header->base_offset + header->last_offset_delta + 1;
    }
    co_return 0;
}

}  // namespace

Task<records::KafkaGroups> LagAges::find_times(records::KafkaGroupsRequest request) {
    const Loop& any = *shared_.loops.front();
    std::vector<std::int64_t> times(
        static_cast<std::size_t>(std::min(request.partitions_size(), request.offsets_size())));
    const auto search = [&](std::size_t index) -> Task<void> {
        const std::string& partition = request.partitions(static_cast<int>(index));
        const ContainerId place = container_of(partition, any.shard.containers().size());
        const auto look = [&](Subrequest& subrequest) -> Task<Failure> {
            if (const ContainerHandle container = subrequest.find(place)) {
                times[index] = co_await time_of_next_record(subrequest.loop(), container, partition,
                                                            request.offsets(static_cast<int>(index)));
            }
            co_return Failure{};
        };
        (void)co_await local_.on_loop(any.home_of(place), look);
    };
    co_await search_at_once(shared_, times.size(), kTimeSearchParts, search);
    records::KafkaGroups reply;
    for (const std::int64_t time : times) reply.add_ends()->set_time_ms(time);
    co_return reply;
}

// A node of version 0.7 answers without times.
Task<void> LagAges::ask(std::int32_t node, records::KafkaGroupsRequest request, std::vector<std::int64_t*> answers) {
    request.set_action(records::KafkaGroupsRequest::FIND_ENDS);
    request.set_forwarded(true);
    records::KafkaGroups reply;
    if (node == shared_.options.cluster().self) {
        reply = co_await find_times(std::move(request));
    } else {
        const Result<std::string> bytes =
            co_await local_.nodes().call(node, proto::kKafkaGroupsMethod, request.SerializeAsString(),
                                         Deadline::after(shared_.main.clock, kTimesLimit));
        if (!bytes || !reply.ParseFromString(*bytes)) co_return;
    }
    if (reply.ends_size() != std::ssize(answers)) co_return;
    for (int index = 0; std::int64_t* const answer : answers) *answer = reply.ends(index++).time_ms();
}

Task<LagAges::Times> LagAges::measure(const std::vector<Unread>& unread) {
    const ClusterMap cluster = shared_.options.cluster();
    Times times;
    std::map<std::int32_t, std::pair<records::KafkaGroupsRequest, std::vector<std::int64_t*>>> questions;  // by node
    for (const Unread& one : unread) {
        const Result<TopicHandle> topic = co_await shared_.topics.find(one.group.scope, one.topic);
        if (!topic || (*topic)->id != one.topic_id) continue;
        for (const auto& [index, offset] : one.offsets) {
            const auto [entry, is_new] = times.try_emplace({one.topic_id, index, offset}, 0);
            if (!is_new || index >= std::ssize((*topic)->partitions)) continue;
            const Topic::Partition& partition = (*topic)->partitions[static_cast<std::size_t>(index)];
            if (const auto before = known_.find(entry->first); before != known_.end() && before->second > 0) {
                entry->second = before->second;
            } else if (partition.has_in_prelude(offset)) {
                const Preludes::Asked asked{*topic, index, offset};
                const auto event =
                    co_await shared_.preludes.find(asked, 0, Deadline::after(shared_.main.clock, kTimesLimit));
                if (event && *event) entry->second = (*event)->timestamp_ms;
            } else if (const ClusterMap::Node* const node = cluster.server_of(partition.container.number())) {
                auto& [request, answers] = questions[node->id];
                request.add_partitions(partition.name);
                request.add_offsets(offset);
                answers.push_back(&entry->second);
                if (answers.size() == kTimesInOneCall)
                    co_await ask(node->id, std::exchange(request, {}), std::exchange(answers, {}));
            }
        }
    }
    for (auto& [node, question] : questions) {
        if (!question.second.empty()) co_await ask(node, std::move(question.first), std::move(question.second));
    }
    co_return times;
}

Task<void> LagAges::publish(std::vector<Unread> unread) {
    if (std::exchange(is_running_, true)) co_return;
    known_ = co_await measure(unread);
    is_running_ = false;
    const std::int64_t now_ms = shared_.main.clock.wall_now().time_since_epoch().count();
    std::map<std::string, std::int64_t> ages_ms;  // a group whose times are all unknown has none
    for (const Unread& one : unread) {
        const std::string name = one.group.scope + "/" + escaped_group_id(one.group.id);
        if (one.offsets.empty()) ages_ms.try_emplace(name, 0);
        for (const auto& [index, offset] : one.offsets) {
            const std::int64_t time = known_[{one.topic_id, index, offset}];
            if (time != 0) ages_ms[name] = std::max(ages_ms[name], time == kNoRecordLeft ? 0 : now_ms - time);
        }
    }
    std::vector<std::pair<telemetry::Labels, double>> series;
    for (const auto& [name, age_ms] : ages_ms)
        series.push_back({{{"group", name}, {"kind", "kafka"}}, static_cast<double>(age_ms) / 1000});
    std::ranges::sort(series, std::greater{}, [](const auto& one) { return one.second; });
    series.resize(std::min(series.size(), LocalGroups::kSeriesMax));
    // The sampler fills this family with the reader groups and bookmarks.
    telemetry::replace_gauges("millrace_groups_lag_seconds", "Age of the oldest event that a group has not read",
                              series, 1);
}

}  // namespace millrace::kafka::group_service
