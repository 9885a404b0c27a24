// SPDX-License-Identifier: Apache-2.0
#include "server/groups/topic_ends.h"

#include <algorithm>
#include <set>
#include <utility>

#include "common/model/offset_gap.h"
#include "common/runtime/at_once.h"
#include "proto/controller/methods.h"
#include "segmentstore/state/partitions.h"

namespace millrace::kafka::group_service {
namespace {

// With the longest names, a request still fits into a message.
constexpr int kEndsInOneCall = 4096;
constexpr std::chrono::seconds kEndsProofLimit{2};
// describeTopic waits for a container that moves, but sends two requests for each partition.
constexpr std::size_t kDescribedAgainMax = 256;

}  // namespace

struct TopicEnds::Question {
    const ClusterMap::Node* node;
    records::KafkaGroupsRequest request{};
    std::vector<std::pair<const Topic::Partition*, records::KafkaGroups::Ends*>> answers{};
};

std::int64_t TopicEnds::Found::end(std::int32_t index) const {
    return std::cmp_less(index, partitions.size()) ? partitions[static_cast<std::size_t>(index)].end() : -1;
}

std::int64_t TopicEnds::Found::lag(std::int32_t index, std::int64_t offset) const {
    if (end(index) < 0) return -1;
    const records::KafkaGroups::Ends& ends = partitions[static_cast<std::size_t>(index)];
    return offsets_between(std::max(offset, ends.start()), ends.end(), ends.gaps());
}

const TopicEnds::Found& TopicEnds::find(const Key& key) const {
    const auto found = topics_.find(key);
    return found == topics_.end() ? unknown_ : found->second;
}

Task<void> TopicEnds::load(Deadline deadline) {
    if (topics_.empty()) co_return;
    co_await shared_.topics.refresh();
    const ClusterMap cluster = shared_.options.cluster();
    std::set<Key> described;
    std::vector<TopicHandle> held;
    std::vector<Question> questions;
    std::map<const ClusterMap::Node*, std::size_t> newest;
    for (auto& [key, found] : topics_) {
        const auto& [scope, name, id] = key;
        Result<TopicHandle> topic = TopicHandle{};
        if (!deadline.passed(shared_.main.clock)) topic = co_await shared_.topics.find(scope, name);
        // Members may subscribe to any names, and no offset depends on this answer.
        found.is_deleted = id == 0 && !topic && topic.error().is(ErrorCode::kNotFound);
        if (found.is_deleted) continue;
        if (!topic || !*topic || (id != 0 && id != topic.value()->id)) {
            described.insert(key);
            continue;
        }
        const std::vector<Topic::Partition>& partitions = held.emplace_back(*topic)->partitions;
        found.partitions.reserve(partitions.size());
        for (const Topic::Partition& partition : partitions) {
            found.partitions.emplace_back().set_end(-1);
            const std::uint32_t container = partition.container.number();
            const ClusterMap::Node* const node = cluster.server_of(container);
            if (node == nullptr) {
                // Its node runs no groups.
                if (container < cluster.servers.size() && cluster.servers[container] != kNoBroker)
                    described.insert(key);
                continue;
            }
            if (!newest.contains(node) || questions[newest[node]].request.partitions_size() == kEndsInOneCall) {
                newest[node] = questions.size();
                questions.push_back({node});
            }
            Question& question = questions[newest[node]];
            question.request.add_partitions(partition.name);
            question.answers.emplace_back(&partition, &found.partitions.back());
        }
    }
    const auto ask_one = [&](std::size_t index) -> Task<Result<void>> {
        co_await ask(cluster, questions[index], deadline);
        co_return ok();
    };
    (void)co_await for_each_at_once(shared_.main.executor, questions.size(), ask_one);
    std::size_t again = 0;
    for (const auto& [key, found] : topics_) {
        if (std::ranges::any_of(found.partitions, [](const auto& one) { return one.end() < 0; }) &&
            (again += found.partitions.size()) <= kDescribedAgainMax)
            described.insert(key);
    }
    (void)co_await for_each_at_once(
        std::vector<Key>{described.begin(), described.end()}, [&](const Key& key) { return describe(key, deadline); },
        16);
}

Task<void> TopicEnds::ask(const ClusterMap& cluster, Question& question, Deadline deadline) {
    question.request.set_action(records::KafkaGroupsRequest::FIND_ENDS);
    question.request.set_forwarded(true);
    records::KafkaGroups reply;
    if (question.node->id == cluster.self) {
        reply = co_await of_this_node(question.request);
    } else {
        const Result<std::string> bytes = co_await local_.nodes().call(question.node->id, proto::kKafkaGroupsMethod,
                                                                       question.request.SerializeAsString(), deadline);
        if (!bytes || !reply.ParseFromString(*bytes) || reply.ends_size() != question.request.partitions_size())
            co_return;
    }
    for (int index = 0; const auto& [partition, answer] : question.answers) {
        answer->Swap(reply.mutable_ends(index++));
        answer->set_start(partition->start(answer->start()));
    }
}

Task<Result<void>> TopicEnds::describe(const Key& key, Deadline deadline) {
    const auto& [scope, name, id] = key;
    const Result<records::Topic> topic = co_await local_.describe_topic(scope, name, deadline);
    Found& found = topics_.at(key);
    found.is_deleted = topic ? id != 0 && id != topic->id() : topic.error().is(ErrorCode::kNotFound);
    if (!topic) co_return ok();
    found.partitions.clear();
    for (const records::Topic::Partition& partition : topic->partitions()) {
        records::KafkaGroups::Ends& ends = found.partitions.emplace_back();
        ends.set_start(partition.start_offset());
        ends.set_end(partition.end_offset());
        *ends.mutable_gaps() = partition.gaps();
    }
    co_return ok();
}

Task<records::KafkaGroups> TopicEnds::of_this_node(const records::KafkaGroupsRequest& request) {
    const Loop& any = *shared_.loops.front();
    records::KafkaGroups reply;
    std::vector<std::vector<int>> by_container(any.shard.containers().size());
    for (int index = 0; index < std::min(request.partitions_size(), kEndsInOneCall); ++index) {
        by_container[container_of(request.partitions(index), any.shard.containers().size()).number()].push_back(index);
        reply.add_ends()->set_end(-1);
    }
    const auto ask_container = [&](std::size_t number) -> Task<Result<void>> {
        const ContainerId place{static_cast<std::uint32_t>(number)};
        const auto look = [&](Subrequest& subrequest) -> Task<Failure> {
            const ContainerHandle container = subrequest.find(place);
            // An owner that was replaced has old ends.
            if (!container) co_return Failure{};
            if (co_await subrequest.settle(container, container->fact({}),
                                           Deadline::after(subrequest.clock(), kEndsProofLimit)) ||
                container->stopped())
                co_return Failure{};
            for (const int index : by_container[number]) {
                const container::Partition* const partition = container->partitions().find(request.partitions(index));
                if (partition == nullptr) continue;
                records::KafkaGroups::Ends& ends = *reply.mutable_ends(index);
                ends.set_start(partition->start.number());
                ends.set_end(partition->end.number());
                ends.mutable_gaps()->Assign(partition->gaps.begin(), partition->gaps.end());
            }
            co_return Failure{};
        };
        if (!by_container[number].empty()) (void)co_await local_.on_loop(any.home_of(place), look);
        co_return ok();
    };
    (void)co_await for_each_at_once(shared_.main.executor, by_container.size(), ask_container);
    co_return reply;
}

}  // namespace millrace::kafka::group_service
