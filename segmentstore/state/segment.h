// SPDX-License-Identifier: Apache-2.0
//
// One segment in memory, with two states. The admitted state runs ahead of the log and decides the next request.
// Readers see the committed state. This is plain data: the container changes the admitted part, and SegmentTable the
// committed part. Thread rule: the container's executor.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "common/model/ids.h"
#include "segmentstore/state/data_cache.h"
#include "segmentstore/state/extent_map.h"
#include "segmentstore/state/operation.h"
#include "segmentstore/state/past_run.h"
#include "segmentstore/state/segment_load.h"
#include "segmentstore/state/tiered_map.h"
#include "segmentstore/state/time_index.h"
#include "segmentstore/state/waiting_reader.h"

namespace millrace::container {

// Internal segments hold the store's own data. Clients cannot create one, because the name contains a space.
constexpr bool is_internal_name(std::string_view name) { return name.starts_with("#internal "); }

struct TopicSegment;

// A segment attribute. A writer's attribute holds its last event number.
struct Attribute {
    std::int64_t value = kNoAttributeValue;  // the admitted value; for a writer, its last event number
    std::int64_t committed = kNoAttributeValue;
    // Identifies the writer's newest set-up, which alone may append. 0: no set-up in this process.
    std::uint64_t owner = 0;
    Lsn set_at;  // the last operation other than an append that this process admitted for it
};

struct Segment {
    Segment(std::string segment_name, SegmentKey segment_key, DataCache& data_cache)
        : name{std::move(segment_name)}, key{segment_key}, cache{data_cache} {}

    const std::string name;
    const SegmentKey key;
    ScalePolicy policy;
    // Set if the segment belongs to a topic; see segment_frames.h. `times` then holds event positions, and all other
    // members hold stored positions.
    std::shared_ptr<TopicSegment> topic;

    struct Admitted {
        std::int64_t length = 0;
        std::int64_t start_offset = 0;
        bool sealed = false;
        bool deleted = false;
        std::int64_t last_modified_ms = 0;
        Lsn newest;  // the last operation on this segment
    } admitted;
    // The admitted attribute values. An entry, even one without a value, overrides what `past` has for its id.
    std::unordered_map<AttributeId, Attribute> attributes;
    std::vector<PastRun> past;  // older attributes and time marks in long-term storage, oldest first

    struct Committed {
        bool exists = false;  // the creation is committed
        std::int64_t length = 0;
        std::int64_t start_offset = 0;
        bool sealed = false;
        bool deleted = false;
        std::int64_t last_modified_ms = 0;
    } committed;
    TieredMap tiered;       // the committed bytes in long-term storage
    ExtentMap extents;      // the committed bytes in the log, after the tiered ones
    bool untiered = false;  // whether SegmentTable lists it as having untiered bytes
    SegmentCache cache;     // the newest committed bytes
    TimeIndex times;        // when the committed bytes were stored
    SegmentLoad load;       // see LoadMeter

    // Committed merges that tiering has not passed yet; see merges.h.
    std::vector<std::shared_ptr<Segment>> sources;  // sorted by offset
    std::optional<MergedInto> merged;               // set if this segment is the source of a merge
    std::uint8_t merge_depth = 0;                   // the longest chain of admitted merges that ends in this segment

    // The committed start and length as stream clients see them.
    std::int64_t visible_start() const { return topic ? event_start() : committed.start_offset; }
    // Lies below that start if the segment has cleaned records.
    std::int64_t first_position() const;
    std::int64_t visible_length() const { return topic ? event_length() : committed.length; }

    std::int64_t live_bytes() const { return committed.length - committed.start_offset; }

    // Records where the next bytes lie in the log. Bytes that were truncated before they were tiered leave a gap.
    void locate(const Extent& place) {
        if (extents.empty() && place.offset > extents.end()) extents.restart_at(place.offset);
        extents.add(place);
    }

    WaitingReaders waiting_readers;
    bool read_at_tail = false;  // whether Reader lists it as having a waiting tail read
    void wake_readers() {
        if (committed.sealed || committed.deleted)
            waiting_readers.wake_all();
        else
            waiting_readers.wake_before(committed.length);
    }

private:
    // Defined in segment_table_topics.cc.
    std::int64_t event_start() const;
    std::int64_t event_length() const;
};

// Whether the attribute may leave memory for a past run. The store itself reads some attributes and cannot wait for
// them, and the ids of computed attributes are never looked up.
bool is_storable(const Segment& segment, const AttributeId& id);

// Thousands of segments do not fit into the processor's cache. A loop over them therefore asks for a segment's memory
// this many rounds before it needs it.
inline constexpr std::size_t kPrefetchAhead = 8;
inline void prefetch(const Segment* segment) {
    constexpr std::size_t kCacheLineBytes = 64;
    if (segment == nullptr) return;
    for (std::size_t at = 0; at < sizeof(Segment); at += kCacheLineBytes) {
        __builtin_prefetch(reinterpret_cast<const char*>(segment) + at);
    }
}
inline void prefetch_ahead(const std::vector<std::shared_ptr<Segment>>& segments, std::size_t at) {
    if (at + kPrefetchAhead < segments.size()) prefetch(segments[at + kPrefetchAhead].get());
}

}  // namespace millrace::container
