// SPDX-License-Identifier: Apache-2.0
//
// A container whose bytes are all in long-term storage. Its snapshot needs no log entry, so a new cluster can start
// from it before any bookie runs (docs/internals/decisions/recovery.md).
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <vector>

#include "segmentstore/state/topic_snapshot.h"
#include "segmentstore/storage/object_storage.h"

namespace millrace::recovery {

// Each import or recovery begins a generation. It is the upper half of every owner's epoch, so no owner of an earlier
// generation can choose a name that a later one uses.
using Generation = std::uint32_t;
inline Generation generation_of(OwnerEpoch epoch) { return static_cast<Generation>(epoch.number() >> 32); }
inline OwnerEpoch first_epoch_of(Generation generation) { return OwnerEpoch{std::uint64_t{generation} << 32}; }

struct ContainerImage {
    container::Lsn lsn{1};     // at or above every segment's key
    std::int64_t wall_ms = 0;  // a later recovery reports the container as complete up to this time
    std::vector<container::SnapshotSegment> segments;  // by key; none is a merged source
    // The container removes these objects when it opens, except for those in which a segment has bytes.
    std::set<container::ObjectId> garbage;

    // This replaces the parts of the rows. It may have more segments than they do.
    container::SnapshotTopics topics{};
    std::int64_t first_new_offset = 0;  // of a partition that the storage does not know
    // Bytes that a recovery has made, by segment and offset. OldLog::store_bytes() gives them extents.
    std::map<container::SegmentKey, std::map<std::int64_t, ByteBuffer>> added{};
    // The last place of each segment behind which the recovery has added only the ends of Kafka's transactions.
    std::map<container::SegmentKey, container::TopicPlace> before_ends{};
    std::set<container::ObjectId> damaged{};  // or missing; segments may still have extents in them
};

void add_empty_row(const std::string& name, ContainerImage& image);

inline container::ObjectId id_of(const storage::ObjectName& name) { return {name.epoch, name.sequence}; }

// The objects of each container, sorted.
using Listing = std::vector<std::vector<storage::ObjectName>>;
Task<Result<Listing>> list_objects(storage::ObjectStorage& storage, std::uint32_t containers);
Generation newest_generation(const Listing& listing);

// Stores the snapshot as `name` and its copy under the next name. Returns the anchor for a log that begins with
// entry 1. `image` outlives the call.
Task<Result<Bytes>> store_image(storage::ObjectStorage& storage, storage::ObjectName name, const ContainerImage& image);

}  // namespace millrace::recovery
