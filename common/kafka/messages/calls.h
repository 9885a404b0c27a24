// SPDX-License-Identifier: Apache-2.0
//
// The calls of Kafka's protocol that the codec knows, and their versions (docs/protocol/kafka.md). Pure; any thread.
#pragma once

#include <cstdint>
#include <span>
#include <string_view>

namespace millrace::kafka {

using Version = std::int16_t;

// The columns: name, key, first and last version, and the first flexible version. A flexible version has compact
// lengths and tagged fields. Never raise a first version, because clients derive features from it.
#define MR_KAFKA_CALLS(X)                        \
    X(Produce, 0, 3, 11, 9)                      \
    X(Fetch, 1, 4, 12, 12)                       \
    X(ListOffsets, 2, 0, 9, 6)                   \
    X(Metadata, 3, 0, 12, 9)                     \
    X(OffsetCommit, 8, 1, 9, 8)                  \
    X(OffsetFetch, 9, 1, 9, 6)                   \
    X(FindCoordinator, 10, 0, 6, 3)              \
    X(JoinGroup, 11, 0, 9, 6)                    \
    X(Heartbeat, 12, 0, 4, 4)                    \
    X(LeaveGroup, 13, 0, 5, 4)                   \
    X(SyncGroup, 14, 0, 5, 4)                    \
    X(DescribeGroups, 15, 0, 6, 5)               \
    X(ListGroups, 16, 0, 5, 3)                   \
    X(SaslHandshake, 17, 0, 1, kNeverFlexible)   \
    X(ApiVersions, 18, 0, 4, 3)                  \
    X(CreateTopics, 19, 0, 7, 5)                 \
    X(DeleteTopics, 20, 0, 6, 4)                 \
    X(DeleteRecords, 21, 0, 2, 2)                \
    X(InitProducerId, 22, 0, 5, 2)               \
    X(AddPartitionsToTxn, 24, 0, 3, 3)           \
    X(AddOffsetsToTxn, 25, 0, 4, 3)              \
    X(EndTxn, 26, 0, 4, 3)                       \
    X(TxnOffsetCommit, 28, 0, 4, 3)              \
    X(DescribeAcls, 29, 0, 3, 2)                 \
    X(CreateAcls, 30, 0, 3, 2)                   \
    X(DeleteAcls, 31, 0, 3, 2)                   \
    X(DescribeConfigs, 32, 0, 4, 4)              \
    X(AlterConfigs, 33, 0, 2, 2)                 \
    X(AlterReplicaLogDirs, 34, 0, 2, 2)          \
    X(DescribeLogDirs, 35, 0, 4, 2)              \
    X(SaslAuthenticate, 36, 0, 2, 2)             \
    X(CreatePartitions, 37, 0, 3, 2)             \
    X(DeleteGroups, 42, 0, 2, 2)                 \
    X(ElectLeaders, 43, 0, 2, 2)                 \
    X(IncrementalAlterConfigs, 44, 0, 1, 1)      \
    X(AlterPartitionReassignments, 45, 0, 0, 0)  \
    X(ListPartitionReassignments, 46, 0, 0, 0)   \
    X(OffsetDelete, 47, 0, 0, kNeverFlexible)    \
    X(DescribeClientQuotas, 48, 0, 1, 1)         \
    X(DescribeUserScramCredentials, 50, 0, 0, 0) \
    X(AlterUserScramCredentials, 51, 0, 0, 0)    \
    X(DescribeCluster, 60, 0, 1, 0)              \
    X(DescribeProducers, 61, 0, 0, 0)            \
    X(DescribeTransactions, 65, 0, 0, 0)         \
    X(ListTransactions, 66, 0, 1, 0)             \
    X(ConsumerGroupHeartbeat, 68, 0, 1, 0)       \
    X(ConsumerGroupDescribe, 69, 0, 1, 0)        \
    X(DescribeTopicPartitions, 75, 0, 0, 0)      \
    X(ShareGroupHeartbeat, 76, 1, 1, 0)          \
    X(ShareGroupDescribe, 77, 1, 1, 0)           \
    X(ShareFetch, 78, 1, 2, 0)                   \
    X(ShareAcknowledge, 79, 1, 2, 0)             \
    X(DescribeShareGroupOffsets, 90, 0, 1, 0)    \
    X(AlterShareGroupOffsets, 91, 0, 0, 0)       \
    X(DeleteShareGroupOffsets, 92, 0, 0, 0)

inline constexpr Version kNeverFlexible = 0x7fff;

// A decoded header may hold any other number.
enum class Call : std::int16_t {
#define MR_KAFKA_ENUMERATOR(name, key, first, last, flexible) k##name = (key),
    MR_KAFKA_CALLS(MR_KAFKA_ENUMERATOR)
#undef MR_KAFKA_ENUMERATOR
};

struct CallInfo {
    Call call;
    std::string_view name;
    Version first_version;
    Version last_version;
    Version first_flexible;

    bool has(Version version) const { return version >= first_version && version <= last_version; }
    // librdkafka 2.0 compresses with gzip and lz4 only if a server advertises Produce 0, which it then never sends.
    Version first_advertised() const { return call == Call::kProduce ? Version{0} : first_version; }
};

// In the order of their keys.
std::span<const CallInfo> calls();
// Returns null for an unknown call.
const CallInfo* find_call(Call call);
// Also names the other calls that clients send. The rest are "unknown", so the names are few enough to label a metric.
std::string_view to_string(Call call);

}  // namespace millrace::kafka
