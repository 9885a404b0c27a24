// SPDX-License-Identifier: Apache-2.0
//
// The internal segment that holds the changes of a container's Kafka groups (docs/formats/kafka-groups.md). The
// container replicates, fences and tiers it like any other. It exists only while the container has groups.
// Thread rule: the container's executor. Lifetime: the container outlives the log and the calls.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>

#include "segmentstore/container/container.h"
#include "segmentstore/groups/change.h"

namespace millrace::kafka::groups {

inline constexpr const char* kGroupSegment = "#internal kafka-groups";

// Returns the same container on every node, and in every version.
ContainerId container_of_group(const GroupKey& key, std::uint32_t containers);

// Visits all committed changes, oldest first, without those in accepted losses. Errors: kCorrupt; kUnsupported;
// kClosed; those of a read, of which kNotFound means lost bytes.
Task<Result<void>> read_changes(container::Container& container, std::function<void(Change)> visit);

class GroupLog {
public:
    explicit GroupLog(container::Container& container) : container_{container} {}

    // These count admitted changes too.
    bool exists() const { return segment() != nullptr; }
    std::int64_t begin() const { return exists() ? segment()->admitted.start_offset : 0; }
    std::int64_t end() const { return exists() ? segment()->admitted.length : 0; }
    bool has_losses() const { return exists() && !container_.losses(segment()->key).empty(); }
    // Long-term storage has all bytes before this offset.
    std::int64_t tiered_end() const { return exists() ? segment()->tiered.end() : 0; }

    // REQUIRES: the container has no refusal().
    container::Lsn append(const Change& change);
    void truncate(std::int64_t offset) { (void)container_.truncate(kGroupSegment, offset); }
    void remove();

private:
    std::shared_ptr<const container::Segment> segment() const;

    container::Container& container_;
    container::WriterHandle writer_;
    std::int64_t appends_ = 0;
};

}  // namespace millrace::kafka::groups
