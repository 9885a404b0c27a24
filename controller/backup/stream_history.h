// SPDX-License-Identifier: Apache-2.0
//
// A stream's record with its kept epochs, for a recovery that may have to extend them. Pure; any thread.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "common/model/topic.h"
#include "controller/backup/tree.h"
#include "controller/store/prelude.h"
#include "controller/stream/cut.h"
#include "proto/records/controller.pb.h"

namespace millrace::controller::backup {

// Leaves room for the numbers that a recovery adds.
inline constexpr std::int32_t kSegmentNumberMax = INT32_MAX - 2 * stream::kKeptEpochsMax;

class StreamHistory {
public:
    // Reads the stream from a copy of the metadata, and finishes its creation, scale, seal or truncation on paper.
    // kCorrupt: the record and its epochs do not fit together.
    static Result<StreamHistory> read(const Tree& copy, const StreamName& name, records::StreamRecord record);
    // A stream without epochs, for segments that no record names. Call extend() next.
    static StreamHistory blank(records::ConfigRecord config, std::int64_t now_ms);

    // Adds segments of later epochs, whose key ranges are unknown, and then a last epoch of new segments. A reader
    // finishes each of these epochs before it begins the next, so it gets each key's events in order. The segments keep
    // their numbers, but not their epochs: the result maps each to its new id. REQUIRES: `later` is not empty.
    // kTooLarge: they exceed the limits of a stream.
    Result<std::map<SegmentId, SegmentId>> extend(const std::set<SegmentId>& later, std::int64_t now_ms);

    // Adds the later segments of the record's topic, whose stores know their key ranges, so they keep their ids. Empty
    // segments stand in for lost ones. kCorrupt, kTooLarge: they do not fit; the history is then of no use.
    // `barriers` are those that the storage has.
    Result<void> extend_topic(const StreamName& name, const std::map<SegmentId, PartitionSpec>& later,
                              const std::set<SegmentId>& barriers, std::int64_t now_ms);
    // Lists the topic's prelude anew, unless the copy had the list. `state_of` describes a readable() segment.
    void list_prelude(const std::function<store::OldSegment(stream::Segment)>& state_of);

    void seal();

    const records::StreamRecord& record() const { return record_; }
    // For changes that leave the epochs and the head alone.
    records::StreamRecord& record() { return record_; }
    StreamEpoch epoch() const { return StreamEpoch{static_cast<std::int32_t>(record_.current().epoch())}; }
    // The number of the stream's first segment. Lower ones belong to earlier streams of the same name.
    std::int32_t first_number() const { return segments_.begin()->first.number(); }
    // The segments that the head has not passed, and the offset at which each begins.
    std::map<SegmentId, std::int64_t> readable() const;

    KeyRange keys_of(SegmentId id) const { return segments_.at(id); }

    // Follows truncations that the copy does not know of, but never passes a byte. `starts` has the real start of each
    // readable() segment, and `filled` those that have bytes.
    void raise_head(const std::map<SegmentId, std::int64_t>& starts, const std::set<SegmentId>& filled);

    // Adds the record, with another nonce, and its epochs and list entries.
    void write(const StreamName& name, std::uint64_t nonce, Tree& into) const;

private:
    Result<void> find_first_epoch(const Tree& copy, const StreamName& name);
    void note_segments(const std::vector<stream::Segment>& segments);
    void advance(const stream::Epoch& next, const std::vector<SegmentId>& sealed);
    std::vector<std::int32_t> new_numbers(int count);
    void replace_all(const std::vector<std::int32_t>& numbers, std::int64_t now_ms);
    Result<void> resolve_head();
    void read_prelude(const Tree& copy, const StreamName& name);
    void add_barrier(SegmentId id, std::int64_t now_ms);
    // Starts the next epoch with `created`, which replace the segments that they overlap, and those in `replaced`.
    Result<void> add_topic_epoch(const StreamName& name, std::vector<stream::Segment> created,
                                 const std::set<SegmentId>& replaced, std::int64_t now_ms);

    records::StreamRecord record_;
    std::vector<records::EpochRecord> past_;      // as the history stores them, from the first kept epoch
    std::optional<records::EpochRecord> origin_;  // epoch 0, if later epochs are dropped
    std::map<SegmentId, KeyRange> segments_;      // of all epochs
    std::optional<stream::Cut> head_;             // empty: nothing is truncated
    std::vector<records::PreludePageRecord> prelude_;
    bool lacks_prelude_ = false;
};

}  // namespace millrace::controller::backup
