// SPDX-License-Identifier: Apache-2.0
//
// The three numbers of a place in a topic, and the plain values that operations carry (docs/formats/topics.md). Pure.
#pragma once

#include <concepts>
#include <cstdint>
#include <string>

#include "common/base/strong_id.h"
#include "common/model/topic.h"

namespace millrace::container {

// Counts a segment's real bytes. Segment::committed, ReadCursor, the log and tiering use this number.
using StoredPosition = StrongId<std::int64_t, struct StoredPositionTag>;
// Counts the bytes that stream clients see: eight for each record, and its value.
using EventPosition = StrongId<std::int64_t, struct EventPositionTag>;
// Counts a partition's records. Offsets rise, and may have gaps.
using RecordOffset = StrongId<std::int64_t, struct RecordOffsetTag>;

template <class T>
concept TopicNumber =
    std::same_as<T, StoredPosition> || std::same_as<T, EventPosition> || std::same_as<T, RecordOffset>;
template <TopicNumber T>
constexpr T operator+(T from, std::int64_t distance) {
    return T{from.number() + distance};
}
template <TopicNumber T>
constexpr std::int64_t operator-(T to, T from) {
    return to.number() - from.number();
}

inline constexpr std::int64_t kNoTimestamp = -1;
// Decoders refuse a greater number, so that sums cannot overflow.
inline constexpr std::int64_t kTopicNumberMax = std::int64_t{1} << 61;

// Lies beyond all offsets.
inline constexpr RecordOffset kNoOffset{INT64_MAX};
// No transaction reaches back to this position.
inline constexpr StoredPosition kNoReach{INT64_MAX};

// A border between two frames, with all that a walk from there needs.
struct TopicPlace {
    StoredPosition stored{};
    EventPosition event{};
    RecordOffset offset{};                 // of the next record, unless its frame or a stamp names a higher one
    std::int64_t stamp_ms = kNoTimestamp;  // the timestamp of plain events from here to the next stamp
    bool operator==(const TopicPlace&) const = default;
};

// Where a segment begins. `event` and `offset` lie after `frame` if a truncation has cut into that frame, or has passed
// batches that commit later. They lie before it if a front has the earlier records.
struct TopicCut {
    TopicPlace frame{};     // the first frame that the segment still stores
    EventPosition event{};  // stream clients may read from here
    RecordOffset offset{};  // Kafka's clients may read from here: it lies above every truncated record

    static TopicCut at(const TopicPlace& place) { return {place, place.event, place.offset}; }
    bool operator==(const TopicCut&) const = default;
};

enum class TopicRole : std::uint8_t {
    kPartition = 1,    // a segment of a partition
    kTransaction = 2,  // it counts its records from 0, and has no stamps; its merge gives them offsets and a time
    kLargeEvent = 3,   // like kTransaction, but it takes only plain events, and an append may end inside one
    kFront = 4,        // an internal segment that replaces the oldest frames of a partition's segment
};

// Makes a new segment part of a topic.
struct TopicCreation {
    TopicRole role = TopicRole::kPartition;
    PartitionSpec spec{};  // only for kPartition
    TopicPlace begin{};    // its stored position is 0
    bool operator==(const TopicCreation&) const = default;
};

// A cut at an offset cannot take the records of a later commit by its position. So reads pass over them by offset.
struct HiddenRecords {
    RecordOffset expired_before{};  // for the readers that can skip a record
    RecordOffset deleted_before{};  // for all readers
    bool operator==(const HiddenRecords&) const = default;
};

// The cleaner keeps these times with a front. The container only stores them.
struct FrontTimes {
    std::int64_t cleaned_ms = 0;  // when its oldest record was first cleaned
    std::int64_t due_ms = 0;      // the same for its oldest tombstone; 0: it has none
    // The segment alone cannot serve the events before this position, because a commit among them has lost its first
    // batches. Their records are not truncated.
    EventPosition skipped_until{};
    // The front lists the positions of all records in this range. Both are 0 in a front that 0.5 has cleaned.
    EventPosition cleaned_from{};
    EventPosition cleaned_until{};
    bool is_uncut = false;   // only cleanings have moved the start, so it says nothing about the partition's
    HiddenRecords hidden{};  // never falls
    bool operator==(const FrontTimes&) const = default;
};

// Names one transaction of a Kafka producer. The number rises with each transaction of that producer.
struct TransactionName {
    std::int64_t producer = 0;
    std::int16_t epoch = 0;
    std::int64_t number = 0;
    bool operator==(const TransactionName&) const = default;
};

// A change of a partition that needs no frame.
struct PartitionChange {
    enum class Kind : std::uint8_t {
        kBegin = 1,
        kCommit = 2,  // this kind and the next end a transaction that is not open, so that no late begin opens it
        kAbort = 3,
        kRaise = 4,
        kSkip = 5,    // no record gets the offsets from `start` up to `end`
        kOweGap = 6,  // see Partition::owes_gap
    };
    static constexpr std::size_t kNoteBytesMax = 32;

    Kind kind = Kind::kRaise;
    std::uint64_t number = 0;  // counts the partition's changes from 1
    TransactionName transaction{};
    std::int32_t timeout_ms = 0;  // of a begin
    RecordOffset start{};         // this field and the next two belong to kRaise and kSkip
    RecordOffset end{};
    std::string note{};
    bool operator==(const PartitionChange&) const = default;
};

}  // namespace millrace::container
