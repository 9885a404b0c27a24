// SPDX-License-Identifier: Apache-2.0
//
// The feature levels below kOldestLevel, at which no cluster runs. The data of each still opens: a starting node raises
// the level (server/node/raise_level.h), and the code that a row names converts the rest while the cluster serves.
// docs/internals/change.md says how to retire a level. Values; any thread.
#pragma once

#include <array>
#include <cstdint>
#include <string_view>

#include "common/cluster/levels.h"

namespace millrace::cluster {

// The step to `level` from the one below it.
struct Migration {
    std::string_view release;  // the first one that knows the level
    std::uint32_t level = 0;
    std::string_view effect;  // on stored data, for the log
};

inline constexpr std::array kMigrations{
    // See controller::workflow::Tidying and Compactor::measure().
    Migration{"0.4", 3, "the leader drops the metadata of old epochs, and compaction measures the stored objects"},
    // See Compactor::shelve() and DigestLoader::recall_marks().
    Migration{"0.5", 4, "old sealed segments leave memory, and snapshots begin to summarise old time marks"},
    // See FrontPositions::make_up_positions().
    Migration{"0.6", 5, "the cleaned records of compacted topics get new positions"},
    // See Compactor::compress(), controller::store::convert_limits() and LiveQueue::open_window().
    Migration{"0.7", 6, "compaction compresses old objects, and topics and queues change to a new form"},
};
static_assert(kMigrations.back().level == kOldestLevel, "each retired level needs a migration");

// The level of the first release that had clusters.
inline constexpr std::uint32_t kOldestStoredLevel = kMigrations.front().level - 1;

}  // namespace millrace::cluster
