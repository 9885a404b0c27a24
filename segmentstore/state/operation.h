// SPDX-License-Identifier: Apache-2.0
//
// The operations in a container's log, and their bytes (docs/formats/container.md). Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/result.h"
#include "common/base/strong_id.h"
#include "common/model/ids.h"
#include "common/model/segment_name.h"
#include "segmentstore/log/durable_log.h"
#include "segmentstore/state/tiered_map.h"
#include "segmentstore/state/topic_positions.h"

namespace millrace::container {

// Position of an operation in its container's history: the first is Lsn{1}. Lsn{0} is "before
// everything": always committed.
using Lsn = StrongId<std::uint64_t, struct LsnTag>;

// Identifies a segment within its container by the LSN of its creation. Keys are never reused, so a recreated segment
// never sees the bytes of its predecessor.
using SegmentKey = StrongId<std::uint64_t, struct SegmentKeyTag>;

enum class OperationType : std::uint8_t {
    kCreateSegment = 1,
    kAppend = 2,
    kSealSegment = 3,
    kDeleteSegment = 4,
    kTruncateSegment = 5,
    kSetAttribute = 6,
    kObjectPlanned = 7,
    kWindowTiered = 8,
    kMergeSegment = 9,
    kConfigurePartition = 14,
    kChangePartition = 16,
};
// On disk, these types mark the forms of ObjectPlanned and WindowTiered that older versions do not know.
inline constexpr std::uint8_t kPlannedAsideType = 10;
inline constexpr std::uint8_t kSplitWindowType = 11;
// Likewise for the forms of CreateSegment and TruncateSegment that belong to topics.
inline constexpr std::uint8_t kTopicCreationType = 12;
inline constexpr std::uint8_t kTopicTruncationType = 13;
// Likewise for an Append that is joined to the next operation.
inline constexpr std::uint8_t kJoinedAppendType = 15;
// Likewise for a WindowTiered that has been through compression.
inline constexpr std::uint8_t kCompressedWindowType = 17;

// 128 bits chosen by a client. Writers' ids are attributes too: their value is the number of the last event.
using AttributeId = WriterId;
// The value of an attribute that was never set.
inline constexpr std::int64_t kNoAttributeValue = kNoEventNumber;

// The scaling policy of the segment's stream. The store reports a segment with a scale type even while it is idle.
struct ScalePolicy {
    std::int32_t target_rate = 0;
    std::int8_t scale_type = 0;
    std::int64_t rollover_size_bytes = 0;

    // Tables neither scale nor roll over. A negative rollover size, which no client can set, marks a table segment and
    // holds the length of its keys (0: any length).
    static ScalePolicy of_table(std::int32_t key_bytes) { return {0, 0, -1 - key_bytes}; }
    bool is_table() const { return rollover_size_bytes < 0; }
    std::size_t table_key_bytes() const { return static_cast<std::size_t>(-1 - rollover_size_bytes); }

    // Packs the scale type and the rate into the value of policy_attribute().
    std::int64_t packed() const { return (std::int64_t{scale_type} << 32) | static_cast<std::uint32_t>(target_rate); }
    void unpack(std::int64_t value) {
        target_rate = static_cast<std::int32_t>(value);
        scale_type = static_cast<std::int8_t>(value >> 32);
    }
    bool operator==(const ScalePolicy&) const = default;
};

struct CreateSegment {
    SegmentKey segment;
    std::string name;
    ScalePolicy policy;
    std::optional<TopicCreation> topic{};
    bool operator==(const CreateSegment&) const = default;
};
// The bytes appended follow the operation's head.
struct Append {
    SegmentKey segment;
    std::int64_t offset = 0;
    WriterId writer;
    std::int64_t event_number = 0;
    std::int32_t event_count = 0;
    // The append exists only together with the next operation, so a crash keeps both or neither. Only topics use this.
    bool joined = false;
    bool operator==(const Append&) const = default;
};
struct SealSegment {
    SegmentKey segment;
    std::int64_t length = 0;
    bool operator==(const SealSegment&) const = default;
};
struct DeleteSegment {
    SegmentKey segment;
    bool operator==(const DeleteSegment&) const = default;
};
// The new start of a topic's segment, and its front from now on. Its stored position may stay as it is.
struct TopicTruncation {
    std::uint64_t number = 0;  // counts the segment's truncations from 1
    TopicCut cut{};
    SegmentKey front{};
    FrontTimes front_times{};
    bool operator==(const TopicTruncation&) const = default;
};
// Bytes before `start_offset` are gone.
struct TruncateSegment {
    SegmentKey segment;
    std::int64_t start_offset = 0;
    std::optional<TopicTruncation> topic{};
    bool operator==(const TruncateSegment&) const = default;
};
struct SetAttribute {
    SegmentKey segment;
    AttributeId attribute;
    std::int64_t value = 0;
    bool operator==(const SetAttribute&) const = default;
};

// Changes the settings of the segment's partition.
struct ConfigurePartition {
    SegmentKey segment;
    PartitionSettings settings;
    bool operator==(const ConfigurePartition&) const = default;
};

// Begins or ends a transaction in the segment's partition, or raises its offsets.
struct ChangePartition {
    SegmentKey segment;
    PartitionChange change;
    bool operator==(const ChangePartition&) const = default;
};

// Appends all bytes of `source` to `target` at `offset`, and deletes the source.
struct MergeSegment {
    SegmentKey target;
    std::int64_t offset = 0;
    SegmentKey source;
    std::int64_t length = 0;
    std::vector<std::pair<AttributeId, std::int64_t>> attributes;  // new values for the target's attributes
    bool operator==(const MergeSegment&) const = default;
};

// Says where a merge has put a segment.
struct MergedInto {
    SegmentKey target;
    std::int64_t offset = 0;
    Lsn lsn;  // the LSN of the merge
    bool operator==(const MergedInto&) const = default;
};

// The owner is about to write this object to long-term storage. The record tells a later owner that it may exist.
struct ObjectPlanned {
    ObjectId object;
    bool snapshot = false;
    bool aside = false;  // see ObjectTable::plan_aside()
    bool operator==(const ObjectPlanned&) const = default;
};
// An operation boundary in the log: the start of entry `index`, after operation `lsn`.
struct LogPosition {
    log::Index index{1};
    Lsn lsn;
    bool operator==(const LogPosition&) const = default;
};
// All appends before `cursor` are now in long-term storage. `runs` lists the newly tiered bytes.
struct WindowTiered {
    struct Run {
        SegmentKey segment;
        std::int64_t offset = 0;
        std::uint64_t position = 0;
        std::uint32_t length = 0;
        std::uint32_t crc = 0;
        bool aside = false;        // it lies in `side_object`
        std::uint32_t packed = 0;  // its size in the object if it is compressed, and otherwise 0
        bool operator==(const Run&) const = default;
    };
    ObjectId object;
    LogPosition cursor;
    std::vector<Run> runs;           // each segment's runs are sorted by offset
    ObjectId side_object{};          // holds the small runs of a window that also has large ones
    bool tried_compression = false;  // on all runs
    bool operator==(const WindowTiered&) const = default;
};

struct Operation {
    using What = std::variant<CreateSegment, Append, SealSegment, DeleteSegment, TruncateSegment, SetAttribute,
                              ObjectPlanned, WindowTiered, MergeSegment, ConfigurePartition, ChangePartition>;
    std::int64_t wall_ms = 0;  // ms since 1970, see Container::wall_ms()
    What what;
    bool operator==(const Operation&) const = default;
};

// The header holds the type, the total length and a checksum.
inline constexpr std::size_t kOperationHeaderBytes = 9;
// The size of an Append without its data.
inline constexpr std::size_t kAppendHeadBytes = kOperationHeaderBytes + 8 + 8 + 8 + 16 + 8 + 4;
inline constexpr std::size_t kMaxOperationBytes = 17 * 1024 * 1024;

// Encodes the operation, except for `data`, into `head`. The checksum also covers `data`, which only an Append has.
// REQUIRES: the whole operation is at most kMaxOperationBytes, and a name at most kMaxSegmentNameBytes.
void encode_operation(const Operation& operation, std::span<const Bytes> data, ByteBuffer& head);
// The same in two steps, for a caller that checksums the data itself. The first step returns the checksum of the head.
// The caller continues that checksum over the data, and passes the result to the second step.
std::uint32_t encode_operation_head(const Operation& operation, std::size_t data_bytes, ByteBuffer& head);
void set_operation_checksum(ByteBuffer& head, std::uint32_t checksum);

struct OperationHeader {
    std::uint8_t type = 0;
    std::uint32_t total_bytes = 0;  // header and data included
    std::uint32_t checksum = 0;
};
// `bytes` starts with a header. Errors: kCorrupt if it is too short or states an impossible length.
Result<OperationHeader> decode_operation_header(ByteView bytes);

struct DecodedOperation {
    Operation operation;
    std::size_t data_begin = 0;  // where an Append's data starts; the total length for others
};
// `bytes` is exactly one operation. kCorrupt: bad checksum or layout; kUnsupported: its type is unknown.
Result<DecodedOperation> decode_operation(ByteView bytes);

// Only the parts of an Append that a reader of entries needs, without its checksum (the log has
// verified the entry). Empty when `bytes` does not start with the whole head of an Append.
struct AppendHead {
    std::uint32_t total_bytes = 0;
    SegmentKey segment;
    std::int64_t offset = 0;
};
std::optional<AppendHead> peek_append(ByteView bytes);

}  // namespace millrace::container
