// SPDX-License-Identifier: Apache-2.0
//
// A container keeps this summary of its shelved segments in memory, and the rest in long-term storage
// (docs/internals/decisions/compaction.md#shelves). A shelf is an object with the snapshot rows of sealed segments.
// Nothing here grows with the number of those rows. Thread rule: the container's executor.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>

#include "segmentstore/state/segment.h"

namespace millrace::container {

// Where a shelf lies. Two objects have the same body, so that the loss of one loses no segment.
struct ShelfPlace {
    std::array<ObjectId, 2> copies;
    std::uint64_t directory_position = 0;
    std::uint32_t directory_bytes = 0;
    std::uint32_t directory_crc = 0;

    ObjectId id() const { return copies.front(); }
};

// A shelf has no record of a partition outside [first, end), and none with a greater timestamp.
struct ShelvedOffsets {
    RecordOffset first{INT64_MAX};
    RecordOffset end{};
    std::int64_t greatest_ms = kNoTimestamp;
};

struct Shelf {
    ShelfPlace place;
    ObjectId newest_object;  // no row refers to a newer one
    std::uint32_t rows = 0;
    std::uint64_t live_bytes = 0;  // of the rows that still count
    std::set<SegmentKey> taken;    // the rows that no longer count, because their segments went back into memory
    bool is_damaged = false;       // a read needed the second copy; snapshots omit this
    std::map<std::string, ShelvedOffsets, std::less<>> partitions{};
};

// Calls `visit` with the object and the live bytes of each of the segment's extents and runs.
template <class Visit>
void for_each_reference(const Segment& segment, Visit visit) {
    for (const TieredExtent& extent : segment.tiered.extents())
        visit(extent.object, extent.bytes_from(segment.committed.start_offset));
    for (const PastRun& run : segment.past) visit(run.object, run.bytes());
}

// Only the segments of streams are shelved, because only their names tell a new segment from an old one.
bool has_shelvable_name(std::string_view name);

class Shelves {
public:
    // The shelved segments of one stream.
    struct Stream {
        std::uint64_t segments = 0;
        std::uint64_t bytes = 0;
        // No shelved segment has a higher number or epoch in its name.
        std::uint32_t number_max = 0;
        std::uint32_t epoch_max = 0;
    };
    // The shelved segments of one partition.
    struct Partition {
        std::uint64_t segments = 0;
        std::int64_t stored_bytes = 0;
        std::int64_t event_bytes = 0;
        RecordOffset end{};  // none of them ends later
    };
    // The part of an object's references that comes from shelved segments.
    struct Use {
        std::uint64_t references = 0;
        std::uint64_t bytes = 0;
    };

    bool empty() const { return shelves_.empty(); }
    const std::map<ObjectId, Shelf>& all() const { return shelves_; }
    // Returns nullptr unless a shelf has this id.
    Shelf* find(ObjectId id);
    // Whether the object is a copy of a shelf.
    bool has_copy(ObjectId object) const;
    // Rises whenever a row may have come to another shelf.
    std::uint64_t generation() const { return generation_; }

    std::uint64_t segments() const { return segments_; }
    // The keys have the form "scope/stream".
    const std::map<std::string, Stream, std::less<>>& streams() const { return streams_; }
    const std::map<std::string, Partition, std::less<>>& partitions() const { return partitions_; }
    const std::map<ObjectId, Use>& uses() const { return uses_; }
    std::uint64_t references_to(ObjectId object) const;

    // False proves that no shelf has a segment of this name.
    bool may_have(std::string_view name) const;
    // The shelved segments that are in memory for their readers.
    std::size_t lent() const { return lent_.size(); }
    // Returns null unless the segment is lent.
    std::shared_ptr<Segment> find_lent(SegmentKey key) const;

    // The bytes of the snapshot's part.
    std::string encode() const;
    // Errors: kCorrupt.
    static Result<Shelves> decode(ByteView bytes);

private:
    friend class SegmentTable;

    struct Lent {
        std::shared_ptr<Segment> segment;
        ObjectId shelf;
        std::uint32_t row_bytes = 0;
        bool is_old = false;  // the next sweep may drop it
    };

    void count(const Segment& segment);
    void discount(const Segment& segment);

    std::map<ObjectId, Shelf> shelves_;
    std::map<std::string, Stream, std::less<>> streams_;
    std::map<std::string, Partition, std::less<>> partitions_;
    std::map<ObjectId, Use> uses_;
    std::uint64_t segments_ = 0;

    // The results of recent lookups. Snapshots omit them.
    std::map<SegmentKey, Lent> lent_;
    std::map<std::string, bool, std::less<>> absent_;  // each name with its is_old
    std::size_t lookups_since_sweep_ = 0;
    std::uint64_t generation_ = 0;
};

}  // namespace millrace::container
