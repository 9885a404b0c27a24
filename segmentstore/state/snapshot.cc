// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/state/snapshot.h"

#include <algorithm>
#include <span>

#include "common/base/binary.h"
#include "common/base/error_reasons.h"
#include "segmentstore/state/index_page.h"
#include "segmentstore/state/shelf_format.h"

namespace millrace::container {

namespace {

constexpr std::uint8_t kAnchorVersion = 1;
constexpr std::uint8_t kAnchorVersionWithCopy = 2;
constexpr std::uint32_t kSnapshotEndVersion = 1;
constexpr std::uint32_t kVersionWithoutTimes = 1;
constexpr std::string_view kSnapshotEndMagic{"mr-snpnd", 8};
constexpr std::size_t kAttributeBytes = 24;
constexpr std::size_t kSnapshotExtentBytes = 40;
constexpr std::size_t kMinSegmentBytes = 70;
constexpr std::size_t kObjectBytes = 34;
constexpr std::size_t kPastRunBytes = 68;
// The flags of an object.
constexpr unsigned kIsBulk = 1;
constexpr unsigned kTriedCompression = 2;
constexpr unsigned kHasSavedBytes = 4;

Error snapshot_corrupt(std::string what) { return {ErrorCode::kCorrupt, std::move(what)}; }

// Accepts only 0 or 1, because Millrace writes no other value.
bool take_bool(LittleEndianReader& in) {
    const std::uint8_t value = in.u8();
    if (value > 1) in.fail();
    return value == 1;
}

ObjectTable::Object take_listed_object(LittleEndianReader& in, std::uint32_t version) {
    ObjectTable::Object object;
    object.id = read_object_id(in);
    object.snapshot = take_bool(in);
    object.written = take_bool(in);
    object.live_extents = in.u64();
    object.dead_since = Lsn{in.u64()};
    if (version < kCompactedSnapshotVersion) return object;
    object.role = static_cast<ObjectTable::Role>(in.u8());
    object.level = in.u8();
    const unsigned flags = in.u8();
    object.bulk = (flags & kIsBulk) != 0;
    object.tried_compression = (flags & kTriedCompression) != 0;
    object.bytes = in.u64();
    object.dirty_since_ms = in.i64();
    object.replaced_ms = in.i64();
    object.saved_bytes = flags >= kHasSavedBytes ? in.u64() : 0;
    if (flags >= (object.saved_bytes > 0 ? 2 : 1) * kHasSavedBytes) in.fail();
    if (object.role > ObjectTable::Role::kPast || object.dirty_since_ms < 0 || object.replaced_ms < 0) in.fail();
    return object;
}

void put_past_run(const PastRun& run, LittleEndianWriter& out) {
    write_object_id(run.object, out);
    out.u64(run.position);
    out.u64(run.attributes);
    out.u64(run.block_bytes);
    out.u32(run.buckets);
    out.u32(run.times_bytes);
    out.u32(run.times_crc);
    out.i64(run.last_second);
    out.i64(run.times_end);
}

PastRun take_past_run(LittleEndianReader& in) {
    return {read_object_id(in), in.u64(), in.u64(), in.u64(), in.u32(), in.u32(), in.u32(), in.i64(), in.i64()};
}

Result<void> take_snapshot_parts(LittleEndianReader& in, std::span<const std::uint8_t> known,
                                 std::vector<SnapshotPart>& parts) {
    for (std::uint8_t left = in.u8(); left > 0; --left) {
        const std::uint8_t type = in.u8();
        const ByteView bytes = in.bytes(in.u32());
        if (in.failed() || (!parts.empty() && type <= parts.back().type)) {
            return snapshot_corrupt("a list of parts in the snapshot is damaged");
        }
        if (std::ranges::find(known, type) == known.end()) {
            return Error{ErrorCode::kUnsupported,
                         std::string{kNewerVersionWrote} + "part " + std::to_string(type) + " of the snapshot"};
        }
        parts.push_back({type, std::string{as_text(bytes)}});
    }
    return ok();
}

// The caller checks whether `in` has failed.
Result<void> take_snapshot_row(LittleEndianReader& in, std::uint32_t version, SnapshotSegment& segment) {
    segment.key = SegmentKey{in.u64()};
    segment.name = as_text(in.bytes(in.u16()));
    segment.policy.target_rate = in.i32();
    segment.policy.scale_type = in.i8();
    segment.policy.rollover_size_bytes = in.i64();
    segment.sealed = take_bool(in);
    segment.length = in.i64();
    segment.start_offset = in.i64();
    segment.last_modified_ms = in.i64();
    segment.newest = Lsn{in.u64()};
    segment.tiered_end = in.i64();
    const std::uint32_t attributes = in.u32();
    const std::uint32_t extents = in.u32();
    if (in.failed() || segment.name.empty() || attributes > in.remaining() / kAttributeBytes ||
        extents > in.remaining() / kSnapshotExtentBytes || segment.start_offset < 0 ||
        segment.start_offset > segment.length || segment.tiered_end > segment.length) {
        return snapshot_corrupt("segment " + to_string(segment.key) + " of the snapshot contradicts itself");
    }
    segment.attributes.resize(attributes);
    for (auto& [id, value] : segment.attributes) {
        const ByteView bytes = in.bytes(id.bytes.size());
        std::memcpy(id.bytes.data(), bytes.data(), bytes.size());
        value = in.i64();
    }
    if (version >= kCompactedSnapshotVersion) {
        auto listed = decode_listed_extents(in.bytes(extents * kListedExtentBytes), segment.tiered_end);
        if (!listed) return snapshot_corrupt("segment '" + segment.name + "' of the snapshot has a wrong extent");
        segment.extents = std::move(*listed);
    } else {
        segment.extents.resize(extents);
        for (TieredExtent& extent : segment.extents) {
            extent = {read_object_id(in), in.i64(), in.u64(), in.u32(), in.u32()};
        }
    }
    for (std::size_t e = 0; e < segment.extents.size(); ++e) {
        const TieredExtent& extent = segment.extents[e];
        const std::int64_t end = e + 1 < segment.extents.size() ? segment.extents[e + 1].offset : segment.tiered_end;
        if (extent.length == 0 || extent.end() != end) {
            return snapshot_corrupt("the extents of segment '" + segment.name + "' in the snapshot have a gap");
        }
    }
    if (version == kVersionWithoutTimes) {
        segment.times.note(segment.last_modified_ms, segment.length);
        return ok();
    }
    const std::string_view packed_times = as_text(in.bytes(in.u32()));
    if (take_bool(in)) segment.merged = MergedInto{SegmentKey{in.u64()}, in.i64(), Lsn{in.u64()}};
    const std::uint32_t runs = version >= kCompactedSnapshotVersion ? in.u32() : 0;
    if (runs > in.remaining() / kPastRunBytes) in.fail();
    for (std::uint32_t r = 0; r < runs && !in.failed(); ++r) segment.past.push_back(take_past_run(in));
    if (version >= kPartedSnapshotVersion) MR_TRY_VOID(take_snapshot_parts(in, kKnownRowParts, segment.parts));

    // A topic's times refer to event positions, which exceed the length if its batches are compressed.
    const bool is_topic = !segment.parts.empty() && segment.parts.front().type == kTopicRowPart;
    const std::int64_t times_end = is_topic ? kTopicNumberMax : segment.length;
    std::optional<TimeIndex> times = TimeIndex::decode(packed_times, times_end);
    if (!times) return snapshot_corrupt("the time index of segment '" + segment.name + "' in the snapshot is damaged");
    segment.times = std::move(*times);
    if (!std::ranges::all_of(segment.past, [&](const PastRun& run) { return run.is_plausible(times_end); })) in.fail();
    return ok();
}

}  // namespace

Bytes encode_anchor(const Anchor& anchor) {
    ByteBuffer bytes;
    LittleEndianWriter out{bytes};
    const bool has_copy = anchor.copy != ObjectId{};
    out.u8(has_copy ? kAnchorVersionWithCopy : kAnchorVersion);
    write_object_id(anchor.snapshot, out);
    out.u64(anchor.lsn.number());
    out.u64(anchor.body_bytes);
    out.u32(anchor.body_crc);
    if (has_copy) write_object_id(anchor.copy, out);
    return Bytes{std::move(bytes)};
}

Result<Anchor> decode_anchor(ByteView bytes) {
    LittleEndianReader in{bytes};
    const std::uint8_t version = in.u8();
    Anchor anchor;
    anchor.snapshot = read_object_id(in);
    anchor.lsn = Lsn{in.u64()};
    anchor.body_bytes = in.u64();
    anchor.body_crc = in.u32();
    if (version == kAnchorVersionWithCopy) anchor.copy = read_object_id(in);
    if (!in.failed() && version > kAnchorVersionWithCopy) {
        return Error{ErrorCode::kUnsupported, std::string{kNewerVersionWrote} + "the anchor of this log"};
    }
    if (in.failed() || in.remaining() > 0 ||
        version != (anchor.copy == ObjectId{} ? kAnchorVersion : kAnchorVersionWithCopy)) {
        return snapshot_corrupt("the anchor of the log has an unknown form");
    }
    return anchor;
}

void encode_snapshot_head(const SnapshotHead& head, ByteBuffer& bytes) {
    MR_CHECK(head.version >= kCompactedSnapshotVersion);
    LittleEndianWriter out{bytes};
    out.u32(head.version);
    out.u64(head.lsn.number());
    out.u64(head.cursor.index.number());
    out.u64(head.cursor.lsn.number());
    out.i64(head.wall_ms);
    out.u64(head.segments);
    out.u64(head.objects);
}

void encode_snapshot_segment(const SnapshotSegment& segment, ByteBuffer& bytes, std::uint32_t version) {
    LittleEndianWriter out{bytes};
    out.u64(segment.key.number());
    out.u16(static_cast<std::uint16_t>(segment.name.size()));
    out.bytes(as_bytes(segment.name));
    out.i32(segment.policy.target_rate);
    out.i8(segment.policy.scale_type);
    out.i64(segment.policy.rollover_size_bytes);
    out.u8(segment.sealed ? 1 : 0);
    out.i64(segment.length);
    out.i64(segment.start_offset);
    out.i64(segment.last_modified_ms);
    out.u64(segment.newest.number());
    out.i64(segment.tiered_end);
    out.u32(static_cast<std::uint32_t>(segment.attributes.size()));
    out.u32(static_cast<std::uint32_t>(segment.extents.size()));
    for (const auto& [id, value] : segment.attributes) {
        out.bytes(id.bytes);
        out.i64(value);
    }
    MR_CHECK(version >= kPartedSnapshotVersion || segment.parts.empty());
    for (const TieredExtent& extent : segment.extents) encode_listed_extent(extent, bytes);
    const std::string times = segment.times.encode();
    out.u32(static_cast<std::uint32_t>(times.size()));
    out.bytes(as_bytes(times));
    out.u8(segment.merged ? 1 : 0);
    if (segment.merged) {
        out.u64(segment.merged->target.number());
        out.i64(segment.merged->offset);
        out.u64(segment.merged->lsn.number());
    }
    out.u32(static_cast<std::uint32_t>(segment.past.size()));
    for (const PastRun& run : segment.past) put_past_run(run, out);
    if (version >= kPartedSnapshotVersion) encode_snapshot_parts(segment.parts, bytes);
}

void encode_snapshot_parts(const std::vector<SnapshotPart>& parts, ByteBuffer& bytes) {
    LittleEndianWriter out{bytes};
    out.u8(static_cast<std::uint8_t>(parts.size()));
    for (const SnapshotPart& part : parts) {
        out.u8(part.type);
        out.u32(static_cast<std::uint32_t>(part.bytes.size()));
        out.bytes(as_bytes(part.bytes));
    }
}

void encode_snapshot_object(const ObjectTable::Object& object, ByteBuffer& bytes) {
    LittleEndianWriter out{bytes};
    write_object_id(object.id, out);
    out.u8(object.snapshot ? 1 : 0);
    out.u8(object.written ? 1 : 0);
    out.u64(object.live_extents);
    out.u64(object.dead_since.number());
    out.u8(static_cast<std::uint8_t>(object.role));
    out.u8(object.level);
    out.u8(static_cast<std::uint8_t>((object.bulk ? kIsBulk : 0) | (object.tried_compression ? kTriedCompression : 0) |
                                     (object.saved_bytes > 0 ? kHasSavedBytes : 0)));
    out.u64(object.bytes);
    out.i64(object.dirty_since_ms);
    out.i64(object.replaced_ms);
    if (object.saved_bytes > 0) out.u64(object.saved_bytes);
}

std::optional<std::vector<ObjectTable::Object>> decode_snapshot_objects(ByteView bytes) {
    LittleEndianReader in{bytes};
    std::vector<ObjectTable::Object> objects;
    while (in.remaining() > 0 && !in.failed()) objects.push_back(take_listed_object(in, kCompactedSnapshotVersion));
    if (in.failed()) return std::nullopt;
    return objects;
}

ByteBuffer encode_snapshot_end(std::uint64_t body_bytes, std::uint32_t body_crc) {
    ByteBuffer bytes;
    LittleEndianWriter out{bytes};
    out.bytes(as_bytes(kSnapshotEndMagic));
    out.u32(kSnapshotEndVersion);
    out.u32(body_crc);
    out.u64(body_bytes);
    return bytes;
}

Result<std::pair<std::uint64_t, std::uint32_t>> decode_snapshot_end(ByteView bytes) {
    LittleEndianReader in{bytes};
    const ByteView magic = in.bytes(kSnapshotEndMagic.size());
    const std::uint32_t version = in.u32();
    const std::uint32_t crc = in.u32();
    const std::uint64_t body_bytes = in.u64();
    if (in.failed() || as_text(magic) != kSnapshotEndMagic || version != kSnapshotEndVersion) {
        return snapshot_corrupt("the snapshot has no valid trailer");
    }
    return std::pair{body_bytes, crc};
}

Result<Snapshot> decode_snapshot(ByteView body) {
    LittleEndianReader in{body};
    const std::uint32_t version = in.u32();
    if (!in.failed() && version > kCompressedSnapshotVersion) {
        return Error{ErrorCode::kUnsupported, "the snapshot has version " + std::to_string(version) + kProgramReads +
                                                  std::to_string(kCompressedSnapshotVersion)};
    }
    Snapshot snapshot;
    snapshot.head.version = version;
    snapshot.head.lsn = Lsn{in.u64()};
    snapshot.head.cursor.index = log::Index{in.u64()};
    snapshot.head.cursor.lsn = Lsn{in.u64()};
    snapshot.head.wall_ms = in.i64();
    snapshot.head.segments = in.u64();
    snapshot.head.objects = in.u64();
    // Reject counts that the remaining bytes cannot hold.
    if (in.failed() || version == 0 || snapshot.head.segments > in.remaining() / kMinSegmentBytes ||
        snapshot.head.objects > in.remaining() / kObjectBytes) {
        return snapshot_corrupt("the head of the snapshot does not match its size");
    }
    snapshot.segments.reserve(snapshot.head.segments);
    for (std::uint64_t i = 0; i < snapshot.head.segments; ++i) {
        MR_TRY_VOID(take_snapshot_row(in, version, snapshot.segments.emplace_back()));
    }
    for (std::uint64_t i = 0; i < snapshot.head.objects; ++i)
        snapshot.objects.push_back(take_listed_object(in, version));
    if (version >= kPartedSnapshotVersion) MR_TRY_VOID(take_snapshot_parts(in, kKnownBodyParts, snapshot.parts));
    if (in.failed() || in.remaining() > 0) return snapshot_corrupt("the snapshot's length does not match its contents");
    return snapshot;
}

Result<SnapshotSegment> decode_snapshot_segment(ByteView row, std::uint32_t version) {
    LittleEndianReader in{row};
    SnapshotSegment segment;
    MR_TRY_VOID(take_snapshot_row(in, version, segment));
    if (in.failed() || in.remaining() > 0) return snapshot_corrupt("a segment's length does not match its contents");
    return segment;
}

}  // namespace millrace::container
