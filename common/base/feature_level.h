// SPDX-License-Identifier: Apache-2.0
//
// The feature levels, and what each one allows. A cluster uses only the features of its level, so that nodes of two
// versions can serve together. A new cluster and a standalone server have the newest level; `millrace cluster
// finish-upgrade` raises that of an older cluster. docs/operate/upgrade.md describes the features for operators.
#pragma once

#include <cstdint>
#include <functional>

namespace millrace {

// The levels at which a cluster runs. A starting node raises a lower one.
inline constexpr std::uint32_t kOldestLevel = 5;
inline constexpr std::uint32_t kNewestLevel = 6;

inline constexpr std::uint32_t kSecondLevel = 2;
inline constexpr std::uint32_t kThirdLevel = 3;
inline constexpr std::uint32_t kFourthLevel = 4;
inline constexpr std::uint32_t kFifthLevel = 5;

// A record, frame or rule that the nodes of an older version would not understand.
struct Feature {
    std::uint32_t level = 0;  // the first level that allows it
};

constexpr bool allows(std::uint32_t level, Feature feature) { return level >= feature.level; }

namespace feature {

// Compaction of long-term storage, with snapshot 3.
inline constexpr Feature kCompaction{kThirdLevel};
// A flush and an erasure on request.
inline constexpr Feature kChores{kThirdLevel};
// Metadata that does not grow with a stream's age: old epochs and empty buckets go.
inline constexpr Feature kBoundedMetadata{kThirdLevel};
// Copies of the metadata in several parts.
inline constexpr Feature kCopiesInParts{kThirdLevel};
// Transactions keep their records in several nodes, and gather their commits.
inline constexpr Feature kCheapTransactions{kThirdLevel};
// A store creates a transaction's segment at its first use.
inline constexpr Feature kFirstUse{kThirdLevel};
inline constexpr Feature kSchemaRegistry{kThirdLevel};
inline constexpr Feature kZones{kThirdLevel};
// Stores report the work of their containers, and the leader places containers by it.
inline constexpr Feature kPlacementByLoad{kThirdLevel};
// Controllers divide the streams finely, and tell each other what has changed. Periodic work slows as a cluster grows.
inline constexpr Feature kLargeClusters{kThirdLevel};
// Nodes evict a silent peer without waiting for ZooKeeper's session.
inline constexpr Feature kEviction{kThirdLevel};
// `millrace cluster trust-disks`.
inline constexpr Feature kTrustDisks{kThirdLevel};

// Checks of long-term storage on request, and the removal of unknown objects.
inline constexpr Feature kStorageChecks{kFourthLevel};
// The registry stores the setting normalize, schemas of over 128 KiB, and subjects beyond ASCII.
inline constexpr Feature kWiderSchemas{kFourthLevel};
// Sealed segments that nobody reads leave memory and snapshots, with snapshot 4.
inline constexpr Feature kShelvedSegments{kFourthLevel};
// Streams whose keys are divided into partitions, and all that the Kafka port stores.
inline constexpr Feature kTopics{kFourthLevel};
// Named positions that commit together with transactions.
inline constexpr Feature kBookmarks{kFourthLevel};
// Copies of streams and topics that keep the positions of their source, and schema ids that an import chooses.
inline constexpr Feature kMirrors{kFourthLevel};

// Retention and truncations cut each partition of a topic at an offset.
inline constexpr Feature kOffsetCuts{kFifthLevel};
// The records and rules that limit a loss to the damaged bytes, and let an operator accept it.
inline constexpr Feature kContainedDamage{kFifthLevel};
// Scopes, streams and tables remember the request that created them.
inline constexpr Feature kCreateIds{kFifthLevel};
// A store refuses the creation of a segment that a deletion may have overtaken.
inline constexpr Feature kCreationTickets{kFifthLevel};
// A topic remembers its replication factor, and the server's defaults at its creation.
inline constexpr Feature kTopicDefaults{kFifthLevel};
// A backlog's object has several parts, and idle nodes on S3 rest instead of listing the storage's history.
inline constexpr Feature kDistantStorage{kFifthLevel};
// Stream clients see a topic as Kafka's do: it has a hash, its cleaned records keep their positions, and its scales
// begin only between Kafka's transactions.
inline constexpr Feature kWholeTopics{kFifthLevel};
// The metadata names the topics that have changed, and nodes ask each other for the ends of many partitions at once.
inline constexpr Feature kManyTopics{kFifthLevel};
// Groups of Kafka's newer protocol, settings of groups, and share groups with their queues.
inline constexpr Feature kShareGroups{kFifthLevel};
// Each event loop of a node may have its own connection to a built-in bookie.
inline constexpr Feature kLanes{kFifthLevel};

// A container remembers the objects that long-term storage refuses to read.
inline constexpr Feature kRefusedObjects{6};
// Groups and bookmarks record the user to whom they belong.
inline constexpr Feature kOwners{6};

}  // namespace feature

// Returns the level in force, which may rise at any time.
using FeatureLevel = std::function<std::uint32_t()>;

}  // namespace millrace
