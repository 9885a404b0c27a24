// SPDX-License-Identifier: Apache-2.0
//
// The feature levels, and what each one allows. A cluster uses only the features of its level, so that nodes of two
// versions can serve together. A new cluster and a standalone server have the newest level; `millrace cluster
// finish-upgrade` raises that of an older cluster. docs/operate/upgrade.md describes the features for operators.
#pragma once

#include <cstdint>
#include <functional>

namespace millrace {

// The levels at which a cluster runs. A starting node raises a lower one (common/cluster/migrations.h).
inline constexpr std::uint32_t kOldestLevel = 5;
inline constexpr std::uint32_t kNewestLevel = 7;

// A record, frame or rule that the nodes of an older version would not understand.
struct Feature {
    std::uint32_t level = 0;  // the first level that allows it
};

constexpr bool allows(std::uint32_t level, Feature feature) { return level >= feature.level; }

namespace feature {

// A container remembers the objects that long-term storage refuses to read.
inline constexpr Feature kRefusedObjects{6};
// Groups and bookmarks record the user to whom they belong.
inline constexpr Feature kOwners{6};
// Streams record their ended histories, and bookmarks the history of each position.
inline constexpr Feature kHistories{6};
// Changing calls carry tickets, and records keep those of their latest changes.
inline constexpr Feature kTickets{6};
// New partitions follow all old segments, and the topic records where its old partitions ended.
inline constexpr Feature kOrderedGrowth{6};
// The stores of a new topic refuse a stream writer that ignores its hash.
inline constexpr Feature kEnforcedHash{6};
// Queues store the backlogs of keys, their dead records, and records whose delivery was taken back.
inline constexpr Feature kQueueAccounts{6};
// A table keeps a receipt for each writer's last request, so that a repeated request takes effect once.
inline constexpr Feature kTableReceipts{6};
// A job marks its bookmark, and tags its transactions.
inline constexpr Feature kJobMarks{6};
// A topic stores its limits as independent settings, and a queue can hold its retention back.
inline constexpr Feature kTopicLimits{6};
// Objects hold compressed extents.
inline constexpr Feature kCompressedExtents{6};
// A ledger's entries may be compressed.
inline constexpr Feature kCompressedEntries{6};
// A truncation notes the lengths of the segments that it deletes.
inline constexpr Feature kSegmentEnds{6};

}  // namespace feature

// Returns the level in force, which may rise at any time.
using FeatureLevel = std::function<std::uint32_t()>;

}  // namespace millrace
