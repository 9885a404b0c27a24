// SPDX-License-Identifier: Apache-2.0
//
// A container's state as one object of long-term storage, and the anchor that names it: docs/formats/snapshot.md.
// A snapshot counts only when the log's anchor names it. Pure encoding; segmentstore/tiering/snapshots.cc writes and
// reads it.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/result.h"
#include "segmentstore/state/object_table.h"
#include "segmentstore/state/operation.h"
#include "segmentstore/state/past_run.h"
#include "segmentstore/state/tiered_map.h"
#include "segmentstore/state/time_index.h"

namespace millrace::container {

// The oldest version that is written. Versions 1 and 2 are only read.
inline constexpr std::uint32_t kCompactedSnapshotVersion = 3;
// A container writes this version only if it needs a part.
inline constexpr std::uint32_t kPartedSnapshotVersion = 4;
// Likewise if an object has been through compression.
inline constexpr std::uint32_t kCompressedSnapshotVersion = 5;
inline constexpr std::size_t kSnapshotEndBytes = 24;

// Names the newest snapshot. The log stores it in the same step in which it is truncated.
struct Anchor {
    ObjectId snapshot;
    Lsn lsn;                       // the last operation that the snapshot includes
    std::uint64_t body_bytes = 0;  // the size of the body, which lies between the object's header and trailer
    std::uint32_t body_crc = 0;
    ObjectId copy{};  // a second object with the same body; ObjectId{}: there is none

    std::vector<ObjectId> objects() const {
        return copy == ObjectId{} ? std::vector{snapshot} : std::vector{snapshot, copy};
    }
    bool names(ObjectId id) const { return id == snapshot || id == copy; }
    bool operator==(const Anchor&) const = default;
};
Bytes encode_anchor(const Anchor& anchor);
Result<Anchor> decode_anchor(ByteView bytes);

// State that few segments or containers have. Its owner defines the bytes. A list of parts is sorted by type.
struct SnapshotPart {
    std::uint8_t type = 0;
    std::string bytes;
    bool operator==(const SnapshotPart&) const = default;
};
// The types that this version reads.
inline constexpr std::uint8_t kTopicRowPart = 1;
inline constexpr std::uint8_t kTopicBodyPart = 2;
inline constexpr std::uint8_t kPeaksRowPart = 2;
inline constexpr std::array<std::uint8_t, 2> kKnownRowParts{kTopicRowPart, kPeaksRowPart};

inline constexpr std::uint8_t kShelvesPart = 1;
inline constexpr std::array<std::uint8_t, 2> kKnownBodyParts{kShelvesPart, kTopicBodyPart};

struct SnapshotSegment {
    SegmentKey key;
    std::string name;
    ScalePolicy policy;
    bool sealed = false;
    std::int64_t length = 0;
    std::int64_t start_offset = 0;
    std::int64_t last_modified_ms = 0;
    Lsn newest;
    std::int64_t tiered_end = 0;
    std::vector<std::pair<AttributeId, std::int64_t>> attributes;
    std::vector<TieredExtent> extents;
    TimeIndex times{};
    std::optional<MergedInto> merged{};
    std::vector<PastRun> past{};
    std::vector<SnapshotPart> parts{};
    bool operator==(const SnapshotSegment&) const = default;
};

struct SnapshotHead {
    Lsn lsn;
    LogPosition cursor;
    std::int64_t wall_ms = 0;
    std::uint64_t segments = 0;
    std::uint64_t objects = 0;
    std::uint32_t version = kCompactedSnapshotVersion;
    bool operator==(const SnapshotHead&) const = default;
};

// The body consists of a head, followed by as many segments and objects as the head states. From version 4 on,
// a list of parts ends it.
void encode_snapshot_head(const SnapshotHead& head, ByteBuffer& out);
void encode_snapshot_segment(const SnapshotSegment& segment, ByteBuffer& out, std::uint32_t version);
void encode_snapshot_object(const ObjectTable::Object& object, ByteBuffer& out);
void encode_snapshot_parts(const std::vector<SnapshotPart>& parts, ByteBuffer& out);
// Returns nothing unless `bytes` is a list of objects in the form of version 3.
std::optional<std::vector<ObjectTable::Object>> decode_snapshot_objects(ByteView bytes);
ByteBuffer encode_snapshot_end(std::uint64_t body_bytes, std::uint32_t body_crc);

struct Snapshot {
    SnapshotHead head;
    std::vector<SnapshotSegment> segments;
    std::vector<ObjectTable::Object> objects;
    std::vector<SnapshotPart> parts{};
};
// REQUIRES: the body's checksum was verified. Errors: kCorrupt (bad layout), kUnsupported (a newer version).
Result<Snapshot> decode_snapshot(ByteView body);
// Decodes what one call of encode_snapshot_segment() wrote. It has the errors of decode_snapshot().
Result<SnapshotSegment> decode_snapshot_segment(ByteView row, std::uint32_t version);
// Returns the size and the checksum of the body.
Result<std::pair<std::uint64_t, std::uint32_t>> decode_snapshot_end(ByteView bytes);

}  // namespace millrace::container
