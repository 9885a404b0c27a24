// SPDX-License-Identifier: Apache-2.0
//
// Decides which records a topic's limits delete: in each partition, those before one offset
// (docs/formats/topic-cuts.md). A fact that is missing or too low only makes a partition keep more. Pure; any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "common/model/topic_limits.h"

namespace millrace::controller::retention {

// As a partition's offset: it loses nothing.
inline constexpr std::int64_t kKeepAll = -1;

// An offset, and a lower bound for an age or a size there.
struct OffsetMark {
    std::int64_t offset = 0;
    std::int64_t amount = 0;
};

struct PartitionFacts {
    std::int64_t stable = 0;  // no open transaction has a record before this offset
    std::int64_t bytes = 0;
    std::vector<OffsetMark> ages{};   // all records before the offset are at least so many milliseconds old
    std::vector<OffsetMark> sizes{};  // at least so many bytes follow the offset
    // The slowest subscriber needs the records from this offset on, which have so many bytes.
    std::int64_t released = INT64_MAX;
    std::int64_t unread_bytes = 0;
};

// The bytes to which the limits shrink a partition. Empty if it is small enough.
struct SizesToKeep {
    std::optional<std::int64_t> when_read{};  // as far as the subscribers allow
    std::optional<std::int64_t> at_most{};    // whatever they have read
};
// Does not look at `sizes`, so it tells which of those marks to look for.
std::vector<SizesToKeep> sizes_to_keep(const TopicLimits& limits, const std::vector<PartitionFacts>& partitions);

struct ChosenOffset {
    std::int64_t offset = kKeepAll;  // the records before it go
    bool is_held = false;            // it would be higher without the subscribers
};
std::vector<ChosenOffset> choose_offsets(const TopicLimits& limits, const std::vector<PartitionFacts>& partitions);

}  // namespace millrace::controller::retention
