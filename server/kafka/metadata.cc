// SPDX-License-Identifier: Apache-2.0
//
// The calls that show the cluster and its topics: Metadata, DescribeTopicPartitions and DescribeCluster.
#include <algorithm>
#include <initializer_list>
#include <map>
#include <mutex>
#include <set>
#include <utility>

#include "common/base/binary.h"
#include "common/telemetry/log.h"
#include "server/kafka/handlers.h"
#include "server/kafka/replicas.h"

namespace millrace::kafka::port {
namespace {

// A client asks again for a topic whose creation takes longer.
constexpr std::chrono::seconds kFirstUseLimit{10};
// A topic or a partition takes about this much while its reply is built and encoded.
constexpr std::size_t kDescribedBytes = 320;
// Only the encoded reply outlasts a turn of the loop, and it is smaller by about this factor.
constexpr std::size_t kDescribedPerEncoded = 7;
constexpr std::size_t kBuiltAloneBytes = 1 << 20;
// As in Kafka.
constexpr std::int32_t kPagePartitionsMax = 2000;

// The numbers of the operations in Kafka's access rules.
enum class Operation : std::uint8_t {
    kRead = 3,
    kWrite = 4,
    kCreate = 5,
    kDelete = 6,
    kAlter = 7,
    kDescribe = 8,
    kClusterAction = 9,
    kDescribeConfigs = 10,
    kAlterConfigs = 11,
    kIdempotentWrite = 12,
};

constexpr std::int32_t bits_of(std::initializer_list<Operation> operations) {
    std::int32_t bits = 0;
    for (const Operation operation : operations) bits |= 1 << static_cast<int>(operation);
    return bits;
}

std::int32_t cluster_operations(const Caller& caller) {
    using enum Operation;
    return bits_of({kDescribe, kDescribeConfigs, kIdempotentWrite}) |
           (caller.identity ? 0 : bits_of({kAlter, kAlterConfigs, kClusterAction})) |
           (caller.may(Permission::kReadUpdate, auth::scope_resource(caller.scope)) ? bits_of({kCreate}) : 0);
}

bool may_use(const Caller& caller, Permission permission, const Topic& topic) {
    return !caller.identity || caller.may(permission, auth::stream_resource(caller.scope, topic.name));
}

std::int32_t topic_operations(const Caller& caller, const Topic& topic) {
    using enum Operation;
    return bits_of({kDescribe, kDescribeConfigs}) | (may_use(caller, Permission::kRead, topic) ? bits_of({kRead}) : 0) |
           (may_use(caller, Permission::kAppend, topic) ? bits_of({kWrite}) : 0) |
           (cluster_operations(caller) & bits_of({kCreate})) |
           (may_use(caller, Permission::kReadUpdate, topic) ? bits_of({kDelete, kAlter, kAlterConfigs}) : 0);
}

NullableString rack_of(const ClusterMap::Node& node) { return node.zone.empty() ? NullableString{} : node.zone; }

// Every node serves the calls that Kafka's clients send to the controller, but monitors expect all to name the same.
std::int32_t controller_of(const ClusterMap& cluster) {
    return cluster.nodes.empty() ? kNoBroker : std::ranges::min_element(cluster.nodes, {}, &ClusterMap::Node::id)->id;
}

MetadataResponse::Topic describe(const Topic& topic, const Replicas& replicas) {
    MetadataResponse::Topic described{.name = topic.name, .topic_id = id_of(topic)};
    for (std::int32_t index = 0; index < std::ssize(topic.partitions); ++index)
        described.partitions.push_back(replicas.describe(topic, index));
    return described;
}

std::size_t described_bytes(const std::vector<TopicHandle>& topics) {
    std::size_t bytes = 0;
    for (const TopicHandle& topic : topics) bytes += (1 + topic->partitions.size()) * kDescribedBytes;
    return bytes;
}

// Returns null after a failure. The replies have no code for that, and an empty list would say that the topics are
// gone.
Task<TopicList> list_or_close(Exchange& exchange) {
    auto listed = co_await exchange.shared().topics.list(exchange.caller().scope);
    if (listed) co_return std::move(listed).value();
    exchange.note({Code::kRequestTimedOut, listed.error().detail()});
    exchange.omit_reply();
    exchange.close_afterwards();
    co_return nullptr;
}

void redirect_stuck_client(Exchange& exchange, ClusterMap& cluster) {
    const MonotonicTime now = exchange.clock().now();
    if (exchange.misdirections().hide_leaders(cluster, now) && exchange.loop().refusals.line(now)) {
        MR_LOG_INFO("a Kafka client keeps asking a former leader, so one reply names none",
                    {"peer", exchange.caller().credentials.peer});
    }
}

// Clients with a pattern all ask for the same list, so they share its bytes. `key` must determine the reply.
Frame shared_reply(Exchange& exchange, std::string key, bool is_huge, const std::function<MetadataResponse()>& build) {
    constexpr std::size_t kOwnBytes = 8;  // the length and the correlation id
    PortState& port = exchange.port();
    const auto look_up = [&] {
        const MutexLock lock{port.encoded_mutex};
        const Bytes* const known = port.encoded_metadata.find(key);
        return known != nullptr ? *known : Bytes{};
    };
    Bytes rest = look_up();
    // No budget covers the building, so the loops take turns. The later ones mostly find the bytes of the first.
    static std::mutex builder;
    std::unique_lock turn{builder, std::defer_lock};
    if (rest.empty() && is_huge) {
        turn.lock();
        rest = look_up();
    }
    if (rest.empty()) {
        rest = encode_response(build(), exchange.version(), 0).joined().slice(kOwnBytes);
        const std::size_t weight = key.size() + rest.size();
        const MutexLock lock{port.encoded_mutex};
        port.encoded_metadata.put(std::move(key), rest, weight);
    }
    ByteBuffer own;
    BigEndianWriter out{own};
    out.u32(static_cast<std::uint32_t>(sizeof(std::int32_t) + rest.size()));
    out.i32(exchange.header().correlation_id);
    return {{Bytes{std::move(own)}, rest}, kOwnBytes + rest.size()};
}

}  // namespace

Task<MetadataResponse> serve(Exchange& exchange, MetadataRequest request) {
    Shared& shared = exchange.shared();
    co_await shared.topics.refresh();
    MetadataResponse response;
    std::vector<TopicHandle> found;
    TopicList all;
    const bool asks_for_all = request.asks_for_all(exchange.version());
    // Java's client sends an empty name beside an id.
    const auto is_by_id = [](const MetadataRequest::Topic& one) {
        return !one.name || (one.name->empty() && one.topic_id != TopicId{});
    };
    if (asks_for_all || std::ranges::any_of(*request.topics, is_by_id)) {
        all = co_await list_or_close(exchange);
        if (!all) co_return response;
    }
    if (asks_for_all) request.topics.emplace();
    const auto is_readable = [&](const TopicHandle& one) {
        return may_use(exchange.caller(), Permission::kDescribe, *one);
    };

    const Deadline deadline = Deadline::after(exchange.clock(), kFirstUseLimit);
    std::map<TopicId, TopicHandle> by_id;
    if (all && !asks_for_all) {
        for (const auto& asked : *request.topics) by_id[asked.topic_id] = nullptr;
        for (const TopicHandle& one : *all) {
            if (by_id.contains(id_of(*one)) && is_readable(one)) by_id[id_of(*one)] = one;
        }
    }
    std::set<std::pair<std::string, TopicId>> seen;
    for (const auto& asked : *request.topics) {
        const bool has_name = !is_by_id(asked);
        if (!seen.emplace(asked.name.value_or(""), has_name ? TopicId{} : asked.topic_id).second) continue;
        FoundTopic one{.failure = {Code::kUnknownTopicId}};
        if (has_name) {
            one = co_await exchange.find_topic(*asked.name, Permission::kDescribe);
            if (one.failure.code == Code::kUnknownTopicOrPartition && request.allow_auto_topic_creation &&
                shared.options.creates_topics)
                one = co_await create_on_first_use(exchange, *asked.name, deadline);
        } else if (const TopicHandle& known = by_id[asked.topic_id]) {
            one = {known};
        }
        if (one.failure.code == Code::kRequestTimedOut) one.failure.code = Code::kLeaderNotAvailable;
        if (one.topic)
            found.push_back(std::move(one.topic));
        else
            response.topics.push_back(
                {exchange.note(one.failure), has_name ? asked.name : std::nullopt, asked.topic_id});
    }

    if (!co_await exchange.reserve_for_list(described_bytes(asks_for_all ? *all : found) / kDescribedPerEncoded))
        co_return response;
    if (asks_for_all) std::ranges::copy_if(*all, std::back_inserter(found), is_readable);
    ClusterMap cluster = co_await exchange.cluster();
    if (!found.empty()) redirect_stuck_client(exchange, cluster);
    // A server that still starts knows no node. After a reply without any, librdkafka drops all its addresses.
    if (cluster.nodes.empty()) {
        exchange.omit_reply();
        exchange.close_afterwards();
    }
    response.cluster_id = cluster.id;
    response.controller_id = controller_of(cluster);
    for (const auto& node : cluster.nodes)
        response.brokers.push_back({node.id, node.address.host, node.address.port, rack_of(node)});
    const Replicas replicas{cluster};
    if (request.include_cluster_authorized_operations)
        response.cluster_authorized_operations = cluster_operations(exchange.caller());
    const auto build = [&] {
        for (const TopicHandle& topic : found) {
            response.topics.push_back(describe(*topic, replicas));
            if (request.include_topic_authorized_operations)
                response.topics.back().topic_authorized_operations = topic_operations(exchange.caller(), *topic);
        }
        return std::move(response);
    };
    if (described_bytes(found) <= kFreeBytes) co_return build();

    // A topic keeps its name, and a partition its container.
    ByteBuffer key;
    key.append(encode_response(response, exchange.version(), exchange.version()).joined());
    BigEndianWriter out{key};
    for (const std::int32_t leader : cluster.servers) out.i32(leader);
    out.u64(cluster.absent.size());
    for (const std::int32_t node : cluster.absent) out.i32(node);
    for (const TopicHandle& topic : found) {
        out.u64(topic->id);
        out.i32(replicas.factor(topic->replicas));
        out.u32(static_cast<std::uint32_t>(topic->partitions.size()));
        out.i32(request.include_topic_authorized_operations ? topic_operations(exchange.caller(), *topic) : 0);
    }
    exchange.reply_with(shared_reply(exchange, exchange.caller().scope + "/" + std::string{as_text(key.view())},
                                     described_bytes(found) > kBuiltAloneBytes, build));
    co_return MetadataResponse{};
}

Task<DescribeTopicPartitionsResponse> serve(Exchange& exchange, DescribeTopicPartitionsRequest request) {
    DescribeTopicPartitionsResponse response;
    co_await exchange.shared().topics.refresh();
    const PartitionCursor cursor = request.cursor.value_or(PartitionCursor{});
    std::set<std::string_view> names;
    for (const auto& topic : request.topics) names.insert(topic.name);
    if (cursor.partition_index < 0 || (request.cursor && !names.empty() && !names.contains(cursor.topic_name))) {
        const Code code = exchange.note({Code::kInvalidRequest, "the cursor lies outside the requested topics"});
        for (const auto& topic : request.topics) response.topics.push_back({code, topic.name});
        co_return response;
    }
    std::int32_t left = std::clamp(request.response_partition_limit, 1, kPagePartitionsMax);
    TopicList all;
    if (names.empty()) {
        all = co_await list_or_close(exchange);
        if (!all) co_return response;
        for (const TopicHandle& topic : *all) {
            if (may_use(exchange.caller(), Permission::kDescribe, *topic)) names.insert(topic->name);
        }
    }
    if (!co_await exchange.reserve_for_list((names.size() + static_cast<std::size_t>(left)) * kDescribedBytes))
        co_return response;
    const Replicas replicas{co_await exchange.cluster()};
    for (auto at = names.lower_bound(cursor.topic_name); at != names.end() && !response.next_cursor; ++at) {
        const std::string name{*at};
        if (left == 0) {
            response.next_cursor = {name, 0};
            break;
        }
        const FoundTopic found = co_await exchange.find_topic(name, Permission::kDescribe);
        response.topics.push_back({exchange.note(found.failure), name});
        if (!found.topic) continue;
        auto& described = response.topics.back();
        described.topic_id = id_of(*found.topic);
        described.topic_authorized_operations = topic_operations(exchange.caller(), *found.topic);
        std::int32_t index = name == cursor.topic_name ? cursor.partition_index : 0;
        for (; index < std::ssize(found.topic->partitions) && left > 0; ++index, --left) {
            const MetadataResponse::Partition one = replicas.describe(*found.topic, index);
            // Java's client fails on a null list.
            const std::vector<std::int32_t> none;
            described.partitions.push_back({Code::kNone, index, one.leader_id, one.leader_epoch, one.replica_nodes,
                                            one.isr_nodes, none, none, one.offline_replicas});
        }
        if (index < std::ssize(found.topic->partitions)) response.next_cursor = {name, index};
    }
    co_return response;
}

Task<DescribeClusterResponse> serve(Exchange& exchange, DescribeClusterRequest request) {
    DescribeClusterResponse response;
    if (request.endpoint_type != response.endpoint_type) {
        response.error_message = "the port is a broker's; use it as a bootstrap server";
        response.error_code = exchange.note(
            {request.endpoint_type == 2 ? Code::kMismatchedEndpointType : Code::kUnsupportedEndpointType});
        co_return response;
    }
    const ClusterMap cluster = co_await exchange.cluster();
    response.cluster_id = cluster.id;
    response.controller_id = controller_of(cluster);
    for (const auto& node : cluster.nodes)
        response.brokers.push_back({node.id, node.address.host, node.address.port, rack_of(node)});
    if (request.include_cluster_authorized_operations)
        response.cluster_authorized_operations = cluster_operations(exchange.caller());
    co_return response;
}

}  // namespace millrace::kafka::port
