// SPDX-License-Identifier: Apache-2.0
//
// The frames of a topic's segment (docs/formats/topics.md). Nothing here decompresses. Pure.
//
// To walk a segment, call parse_frame() on the bytes at a TopicPlace, and place_after() for the next place.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/result.h"
#include "segmentstore/state/topic_positions.h"

namespace millrace::container {

enum class TopicFrame : std::uint8_t {
    kEvent = 0,
    kRecord = 1,
    kBatch = 2,
    kStamp = 3,
    kEnd = 4,
    kIndex = 5,
    kPositions = 6
};

// A batch or the end of a transaction may be divided among a partition's segments. The first piece takes the offsets,
// and the later ones repeat some of them.
enum class Piece : std::uint8_t { kWhole = 0, kFirst = 1, kLater = 2 };

// Type and length.
inline constexpr std::size_t kFramePrefixBytes = 8;
// A Kafka batch begins this far into its frame, and fills the rest.
inline constexpr std::size_t kBatchBeginsAt = 16;
inline constexpr std::size_t kStampFrameBytes = 24;
// parse_frame() never needs more. A batch has the longest head, with Kafka's header of 61 bytes.
inline constexpr std::size_t kFrameHeadBytesMax = kBatchBeginsAt + 61;
inline constexpr std::size_t kRecordPayloadBytesMax = 8 * 1024 * 1024;

// How much a frame or a range of frames adds to the three numbers, and the timestamps of its records.
struct FrameSum {
    std::int64_t stored_bytes = 0;
    std::int64_t event_bytes = 0;
    std::int64_t offsets = 0;
    std::int64_t greatest_ms = kNoTimestamp;  // of the records that have a timestamp of their own
    bool takes_stamp = false;                 // it has plain events, whose time `greatest_ms` does not cover
    // The distance from its end back to the first batch of a transaction that commits, or aborts, in it. 0: none does.
    std::int64_t commit_reach = 0;
    std::int64_t abort_reach = 0;
    bool operator==(const FrameSum&) const = default;
};

// The idempotent producer of a batch.
struct BatchProducer {
    std::int64_t id = -1;  // -1: the batch has none
    std::int16_t epoch = -1;
    std::int32_t sequence = -1;  // of the first record
    bool operator==(const BatchProducer&) const = default;
};

struct FrameHead : FrameSum {
    TopicFrame type = TopicFrame::kEvent;
    std::int32_t records = 0;  // fewer than `offsets` in a batch that has lost some
    // The first offset of a batch or an end, or the next offset after a stamp. Other frames continue the numbering.
    std::optional<RecordOffset> offset{};
    std::int64_t stamp_ms = kNoTimestamp;  // of a stamp or an end; for an index, the stamp at the start of `covered`
    BatchProducer producer{};
    FrameSum covered{};      // the frames that an index describes; they end where it begins
    std::uint8_t level = 0;  // of an index
    bool continues = false;  // only from scan_frames(): these bytes go on with an event of an earlier append
    Piece piece = Piece::kWhole;
    // The size of a transactional batch as events. They belong to its commit, so its `event_bytes` are 0.
    std::int64_t pending_bytes = 0;
    // These describe the transaction of an end.
    bool commits = false;
    std::int64_t transaction = 0;
    RecordOffset begun_at{-1};  // the offset of its first batch in the partition, or -1

    bool is_transactional() const { return pending_bytes > 0; }
    std::int64_t reach() const { return commits ? commit_reach : abort_reach; }
    bool operator==(const FrameHead&) const = default;
};

// The contents of a frame of type 4.
struct EndFrame {
    TransactionName name{};
    bool commits = false;
    Piece piece = Piece::kWhole;
    RecordOffset offset{};
    std::int64_t time_ms = 0;
    RecordOffset begun_at{-1};
    // These two describe the transaction's batches in this segment.
    std::int64_t distance = 0;  // from the first one to this frame; 0: the segment has none
    std::int64_t event_bytes = 0;
};

// `bytes` begins with a frame, and has all of it or at least kFrameHeadBytesMax. A plain event needs only its prefix.
// Errors: kCorrupt, kUnsupported (a newer version wrote it).
Result<FrameHead> parse_frame(ByteView bytes);

// The offset of the frame's first record.
inline RecordOffset first_offset(const TopicPlace& place, const FrameHead& frame) {
    return frame.offset.value_or(place.offset);
}
// The greatest timestamp of the frame's records.
std::int64_t greatest_timestamp(const TopicPlace& place, const FrameSum& frame);
// REQUIRES: the frame begins at `place`.
TopicPlace place_after(const TopicPlace& place, const FrameHead& frame);
// Checks that the frame may begin at `place`: it repeats no offset, and describes no bytes before the segment.
// Errors: kCorrupt.
Result<void> check_frame_at(const TopicPlace& place, const FrameHead& frame);

// An event of which a transient segment has only the beginning.
struct UnfinishedEvent {
    std::array<std::byte, kFramePrefixBytes> prefix{};
    std::uint8_t prefix_bytes = 0;  // above 0 only while the prefix itself is incomplete
    std::int64_t owed_bytes = 0;

    bool exists() const { return prefix_bytes > 0 || owed_bytes > 0; }
    bool operator==(const UnfinishedEvent&) const = default;
};

// The frames of one append. Neighbouring events and records are summed up in heads of type kEvent.
struct ScannedFrames {
    std::vector<FrameHead> heads;
    UnfinishedEvent unfinished;
    bool lacks_keys = false;           // it has a plain event, or a record whose key is null
    std::int64_t largest_payload = 0;  // of the plain events whose prefix ends in this append
};
// The pieces may end anywhere, but together they must be whole frames. Checks all of a record's lengths.
// Errors: those of parse_frame().
Result<ScannedFrames> scan_frames(std::span<const Bytes> pieces);
// The same for a transient segment, which takes only plain events. Errors: kCorrupt.
Result<ScannedFrames> scan_large_events(std::span<const Bytes> pieces, const UnfinishedEvent& before);

struct RecordHeader {
    ByteView name;
    std::optional<ByteView> value;
};
// A frame of type 1. The views point into the frame, whose last bytes are the value.
struct RecordFrame {
    std::int64_t timestamp_ms = kNoTimestamp;
    std::optional<ByteView> key{};
    std::optional<ByteView> value{};
    std::vector<RecordHeader> headers{};
};
// `frame` is exactly one frame. Reuses the memory of `record`. Errors: those of parse_frame().
Result<void> decode_record_frame(ByteView frame, RecordFrame& record);

// These append to `out`.
void encode_record_frame(const RecordFrame& record, ByteBuffer& out);
void encode_stamp_frame(RecordOffset next, std::int64_t time_ms, ByteBuffer& out);
// Writes the kBatchBeginsAt bytes before a batch. `event_bytes` counts eight bytes and the value for each record.
void encode_batch_prefix(std::size_t batch_bytes, std::int64_t event_bytes, ByteBuffer& out,
                         Piece piece = Piece::kWhole);
// The same for a batch in a front, whose events belong to frames of positions.
void encode_cleaned_prefix(std::size_t batch_bytes, ByteBuffer& out);
void encode_end_frame(const EndFrame& end, ByteBuffer& out);

// A record that a cleaning has kept. A frame of type 6 lists such records in the order of their positions.
struct PlacedRecord {
    EventPosition position{};
    RecordOffset offset{};
    std::int64_t event_bytes = 0;
    EventPosition end() const { return position + event_bytes; }
    bool operator==(const PlacedRecord&) const = default;
};
// REQUIRES: the records lie between the two positions, one behind the other.
void encode_positions_frame(EventPosition from, EventPosition until, std::span<const PlacedRecord> records,
                            ByteBuffer& out);
// `frame` is exactly one frame, and begins at `from`. Errors: those of parse_frame().
Result<std::vector<PlacedRecord>> decode_positions_frame(ByteView frame, EventPosition from);

}  // namespace millrace::container
