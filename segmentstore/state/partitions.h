// SPDX-License-Identifier: Apache-2.0
//
// The partitions of one container, with their offsets, producers and transactions (docs/formats/topics.md). The state
// depends only on the operations and their times, so a replay forgets the same producers. A plain value.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "segmentstore/state/layout.h"
#include "segmentstore/state/segment_frames.h"

namespace millrace::container {

struct Producer {
    // Kafka's clients have at most this many requests in flight.
    static constexpr std::size_t kBatchesKept = 5;
    struct Batch {
        std::int32_t sequence = 0;
        std::int32_t offsets = 0;
        RecordOffset first{};
        bool operator==(const Batch&) const = default;
    };

    std::int16_t epoch = 0;
    std::uint8_t kept = 0;
    std::int64_t active_at = 0;                 // see Partitions::age_ms_
    std::array<Batch, kBatchesKept> batches{};  // the newest first
    std::int64_t transaction = -1;              // the number of the newest one that has begun or ended
    bool has_committed = false;                 // that transaction has ended with a commit

    // The sequence number of its last record, or -1.
    std::int32_t last_sequence() const;
    bool operator==(const Producer&) const = default;
};

struct OpenTransaction {
    // Its batches in one segment.
    struct Part {
        SegmentKey segment{};
        StoredPosition first{};
        std::int64_t event_bytes = 0;
        bool operator==(const Part&) const = default;
    };

    TransactionName name{};
    std::int64_t begun_ms = 0;  // wall time
    std::int32_t timeout_ms = 0;
    SegmentKey horizon{};    // the newest segment at its begin; see Layout::of()
    RecordOffset first{-1};  // of its first batch, or -1
    std::vector<Part> parts{};

    // Returns nullptr if it has no batch in the segment.
    const Part* part_in(SegmentKey segment) const;
    bool operator==(const OpenTransaction&) const = default;
};

enum class SequenceCheck : std::uint8_t {
    kNext,              // the batch may be appended
    kDuplicate,         // the partition has it already
    kOutOfOrder,        // it neither follows the producer's last batch nor repeats one of the last five
    kOldEpoch,          // the producer has written with a higher epoch
    kUnknownProducer,   // the partition does not know the producer, and the sequence number is not 0
    kWrongTransaction,  // it is transactional and the producer has no open transaction, or the reverse
};

struct Partition {
    PartitionSpec spec{};  // its `segment_keys` are those of the whole partition
    RecordOffset start{};
    // The next record gets this offset. After a recovery, it may lie above the end of every segment.
    RecordOffset end{};
    std::vector<SegmentKey> segments{};  // those in memory, oldest first
    std::vector<OpenSegment> open{};     // the unsealed ones among them, oldest first
    std::vector<OffsetRange> sealed{};   // the others, by their ends
    std::uint64_t shelved = 0;           // it has so many more segments on shelves
    std::uint64_t changes = 0;           // see PartitionChange::number
    std::string note{};                  // a mirror keeps its own state here
    std::vector<std::int64_t> gaps{};    // see kGapBoundsMax
    bool owes_gap = false;               // it was restored as a mirror's copy, so its finish leaves a gap
    std::map<std::int64_t, Producer> producers{};
    std::set<std::pair<std::int64_t, std::int64_t>> by_activity{};  // active_at and id, unless it has a transaction
    std::map<std::int64_t, OpenTransaction> transactions{};         // by producer

    // With kDuplicate, also returns the first offset of the original.
    std::pair<SequenceCheck, RecordOffset> check(const FrameHead& batch) const;
    // No open transaction has a record before this offset, from the start on.
    RecordOffset stable_offset() const;
    bool operator==(const Partition&) const = default;
};

class Partitions {
public:
    static constexpr std::size_t kProducersMax = 50'000;
    static constexpr std::size_t kTransactionsMax = 1000;  // that are open in one partition
    // A scale creates its segments before it seals the old ones.
    static constexpr std::size_t kOpenSegmentsMax = 2 * kMaxPartitionSegments;
    static constexpr std::int64_t kProducerLifeMs = 24 * 3'600'000;

    // The pointer is valid until the next change.
    const Partition* find(std::string_view name) const;
    const std::map<std::string, Partition, std::less<>>& all() const { return partitions_; }
    std::size_t producers() const { return producers_; }
    // The partition that has a segment with this name's stream and number in memory, in any epoch, or nullptr.
    const Partition* find_parent(std::string_view segment) const;
    // Some partition of this segment's stream, or nullptr.
    const Partition* find_relative(std::string_view segment) const;
    // About when the producer was last active, in wall time.
    std::int64_t last_ms(const Producer& producer) const { return wall_ms_ - (age_ms_ - producer.active_at); }

    // The following calls take segments of TopicRole::kPartition. The first one of a partition creates it.
    void add_segment(SegmentKey key, const std::string& name, const TopicCreation& creation);
    // Ignores settings that are not newer.
    void configure(const std::string& partition, const PartitionSettings& settings);
    void seal_segment(SegmentKey key, const std::string& name, const SegmentFrames& frames);
    // The partition ends with its last segment.
    void remove_segment(SegmentKey key, const std::string& name, const SegmentFrames& frames);
    // Call this after the segment has grown or was cut. `heads` are the frames that it has gained by an append.
    void follow(SegmentKey key, const SegmentFrames& frames, std::span<const FrameHead> heads, std::int64_t wall_ms);
    // REQUIRES: a begin finds an open segment, and no transaction of its producer.
    void change(const std::string& partition, const PartitionChange& change, std::int64_t wall_ms);
    // A sealed segment leaves memory, or comes back.
    void shelve_segment(SegmentKey key, const std::string& name, const SegmentFrames& frames);
    void take_back_segment(SegmentKey key, const std::string& name, const SegmentFrames& frames);

    // For a recovery: no record gets an offset below `end`, and no batch counts as stored that may be lost. It also
    // forgets the open transactions.
    void skip_to(const std::string& partition, RecordOffset end);

    // The part of a snapshot's body. It omits the segments: call restore_segment() for each after decode().
    ByteBuffer encode() const;
    // Errors: kCorrupt, kUnsupported.
    static Result<Partitions> decode(ByteView bytes);
    // Both return false if the snapshot contradicts itself.
    bool restore_segment(SegmentKey key, const std::string& name, const SegmentFrames& frames, bool sealed);
    bool restore_shelved(const std::string& partition, std::uint64_t segments);
    // Removes the partitions that have no segment. Returns whether there were any.
    bool drop_unused();

    bool operator==(const Partitions&) const = default;

private:
    using Map = std::map<std::string, Partition, std::less<>>;

    void list_segment(Map::iterator partition, SegmentKey key, const std::string& name, const SegmentFrames& frames,
                      bool sealed);
    Map::iterator unlist_segment(SegmentKey key, const std::string& name, const SegmentFrames& frames);
    Map::iterator erase(Map::iterator partition);
    // Finds or adds the producer, raises its epoch, and notes that it is active now.
    Producer& touch(Partition& partition, std::int64_t id, std::int16_t epoch);
    void remember(Partition& partition, const FrameHead& batch);
    void note_end(Partition& partition, const TransactionName& name, bool commits);
    void abort_all(Partition& partition);
    void limit_producers();
    void forget_oldest(Partition& partition);
    void pass_time(std::int64_t wall_ms);
    void forget_expired();

    Map partitions_;
    // For each container_hash_key(): the partition's name, and how many of its segments have that key.
    std::map<std::string, std::pair<std::string, std::size_t>, std::less<>> numbers_;
    std::size_t producers_ = 0;
    // The clock by which producers age. It follows the log's times, but takes at most an hour from one step of them, so
    // a wall clock that jumps cannot expire a producer that is about to repeat a batch.
    std::int64_t age_ms_ = 0;
    std::int64_t wall_ms_ = 0;
};

}  // namespace millrace::container
