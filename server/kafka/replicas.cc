// SPDX-License-Identifier: Apache-2.0
#include "server/kafka/replicas.h"

#include <algorithm>
#include <set>
#include <utility>

#include "server/kafka/handlers.h"
#include "server/kafka/targets.h"

namespace millrace::kafka::port {
namespace {

// An outcome for a partition, with its message, takes about this much in a reply and in its encoding.
constexpr std::size_t kOutcomeBytes = 512;

// The cluster places partitions itself, so a reassignment can only give a whole topic another factor.
Task<Failure> reassign(Exchange& exchange, const Replicas& replicas,
                       const AlterPartitionReassignmentsRequest::Topic& asked, Deadline deadline) {
    const FoundTopic found = co_await exchange.find_topic(asked.name, Permission::kReadUpdate);
    std::set<std::int32_t> resized;
    bool moves = false;
    for (const auto& partition : asked.partitions) {
        if (const Target target{found, partition.partition_index}; target.failure) co_return target.failure;
        if (!partition.replicas) co_return Failure{Code::kNoReassignmentInProgress};
        if (Failure failure = replicas.check(*partition.replicas, asked.partitions.front().replicas->size()))
            co_return failure;
        const std::vector<std::int32_t> present =
            replicas.describe(*found.topic, partition.partition_index).replica_nodes;
        moves = moves || present != *partition.replicas;
        if (present.size() != partition.replicas->size()) resized.insert(partition.partition_index);
    }
    if (!moves) co_return Failure{};
    if (resized.size() != found.topic->partitions.size()) {
        co_return Failure{Code::kInvalidReplicaAssignment,
                          "the cluster places partitions itself. A reassignment can only change the number of "
                          "replicas, for all partitions of a topic at once"};
    }
    co_return co_await set_replication_factor(
        exchange, *found.topic, static_cast<std::int32_t>(asked.partitions.front().replicas->size()), deadline);
}

}  // namespace

Replicas::Replicas(const ClusterMap& cluster) : copies_{cluster.copies} {
    for (const ClusterMap::Node& node : cluster.nodes) ring_.push_back({node.id, true});
    for (const std::int32_t id : cluster.absent) ring_.push_back({id, false});
    std::ranges::sort(ring_, {}, &Member::id);
    for (std::uint32_t container = 0; container < cluster.servers.size(); ++container)
        leaders_.push_back(cluster.server_of(container) != nullptr ? cluster.servers[container] : kNoBroker);
}

std::int32_t Replicas::factor(std::int32_t asked) const {
    return std::min(asked > 0 ? asked : copies_, static_cast<std::int32_t>(ring_.size()));
}

MetadataResponse::Partition Replicas::describe(const Topic& topic, std::int32_t index) const {
    const std::size_t container = topic.partitions[static_cast<std::size_t>(index)].container.number();
    MetadataResponse::Partition partition{.partition_index = index,
                                          .leader_id = container < leaders_.size() ? leaders_[container] : kNoBroker};
    const bool has_leader = partition.leader_id != kNoBroker;
    if (!has_leader) partition.error_code = Code::kLeaderNotAvailable;
    // The leader comes first, which makes it the preferred one.
    auto place =
        static_cast<std::size_t>(std::ranges::lower_bound(ring_, partition.leader_id, {}, &Member::id) - ring_.begin());
    for (std::int32_t left = factor(topic.replicas); left > 0; --left) {
        const Member& member = ring_[place++ % ring_.size()];
        partition.replica_nodes.push_back(member.id);
        if (!member.is_up) partition.offline_replicas.push_back(member.id);
        if (member.is_up && has_leader) partition.isr_nodes.push_back(member.id);
    }
    return partition;
}

Failure Replicas::check(const std::vector<std::int32_t>& ids, std::size_t count) const {
    if (ids.empty() || ids.size() != count)
        return {Code::kInvalidReplicaAssignment,
                "all partitions of a topic need the same number of replicas, and at least one"};
    for (const std::int32_t id : ids) {
        if (!std::ranges::binary_search(ring_, id, {}, &Member::id))
            return {Code::kInvalidReplicaAssignment, "the cluster has no broker " + std::to_string(id)};
        if (std::ranges::count(ids, id) > 1)
            return {Code::kInvalidReplicaAssignment, "a partition names the broker " + std::to_string(id) + " twice"};
    }
    return {};
}

Task<AlterPartitionReassignmentsResponse> serve(Exchange& exchange, AlterPartitionReassignmentsRequest request) {
    AlterPartitionReassignmentsResponse response;
    std::size_t count = 0;
    for (const auto& topic : request.topics) count += topic.partitions.size();
    if (!co_await exchange.reserve(count * kOutcomeBytes)) co_return response;
    const Deadline deadline = exchange.deadline_of(request.timeout_ms);
    co_await exchange.shared().topics.refresh();
    const Replicas replicas{(co_await exchange.shared().control.cluster()).for_kafka_clients()};
    for (const auto& topic : request.topics) {
        const Failure failure = co_await reassign(exchange, replicas, topic, deadline);
        const Code code = exchange.note(failure);
        response.responses.push_back({topic.name});
        for (const auto& partition : topic.partitions)
            response.responses.back().partitions.push_back(
                {partition.partition_index, code, failure ? failure.message : NullableString{}});
    }
    co_return response;
}

// A reassignment is complete when its call returns.
Task<ListPartitionReassignmentsResponse> serve(Exchange&, ListPartitionReassignmentsRequest) {
    co_return ListPartitionReassignmentsResponse{};
}

// Each leader is the preferred one. An answer for all partitions lists only those that needed an election.
Task<ElectLeadersResponse> serve(Exchange& exchange, ElectLeadersRequest request) {
    ElectLeadersResponse response;
    if (!request.topic_partitions) co_return response;
    co_await exchange.shared().topics.refresh();
    const Replicas replicas{(co_await exchange.shared().control.cluster()).for_kafka_clients()};
    for (const TopicPartitions& topic : *request.topic_partitions) {
        const FoundTopic found = co_await exchange.find_topic(topic.topic, Permission::kRead);
        response.replica_election_results.push_back({topic.topic});
        for (const std::int32_t index : topic.partitions) {
            Code code = exchange.note(Target{found, index}.failure);
            if (code == Code::kNone)
                code = replicas.describe(*found.topic, index).leader_id == kNoBroker
                           ? Code::kPreferredLeaderNotAvailable
                           : Code::kElectionNotNeeded;
            response.replica_election_results.back().partition_result.push_back({index, code});
        }
    }
    co_return response;
}

// Each partition already lies in the one directory that DescribeLogDirs shows.
Task<AlterReplicaLogDirsResponse> serve(Exchange& exchange, AlterReplicaLogDirsRequest request) {
    AlterReplicaLogDirsResponse response;
    for (const auto& directory : request.dirs) {
        const bool exists = directory.path == "/" + exchange.caller().scope;
        for (const auto& topic : directory.topics) {
            const FoundTopic found = co_await exchange.find_topic(topic.name, Permission::kRead);
            response.results.push_back({topic.name});
            for (const std::int32_t index : topic.partitions)
                response.results.back().partitions.push_back(
                    {index, exchange.note(exists ? Target{found, index}.failure : Failure{Code::kLogDirNotFound})});
        }
    }
    co_return response;
}

}  // namespace millrace::kafka::port
