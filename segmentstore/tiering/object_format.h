// SPDX-License-Identifier: Apache-2.0
//
// The format of an object of segment data: docs/formats/object.md. Pure; little-endian. An object holds runs of bytes
// of any number of segments, cut into extents. Its footer lists the extents and the segments' names, so a scan of
// long-term storage alone can recover the contents.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/result.h"
#include "segmentstore/state/tiered_map.h"
#include "segmentstore/storage/object_name.h"

namespace millrace::tiering {

inline constexpr std::uint32_t kObjectVersion = 1;
// The trailer has this version if the object has a compressed extent.
inline constexpr std::uint32_t kCompressedObjectVersion = 2;
inline constexpr std::size_t kObjectHeaderBytes = 64;
inline constexpr std::size_t kObjectTrailerBytes = 64;
// An extent is always read in full, because one checksum covers all of it.
inline constexpr std::size_t kMaxExtentBytes = 1024 * 1024;
// Limits the memory that a damaged trailer can make a reader allocate.
inline constexpr std::size_t kMaxFooterBytes = 256 * 1024 * 1024;

enum class ObjectKind : std::uint8_t { kData = 1, kSnapshot = 2, kIndex = 3, kPast = 4, kShelf = 5 };

struct ObjectHeader {
    ObjectKind kind = ObjectKind::kData;
    storage::ObjectName name;
    bool operator==(const ObjectHeader&) const = default;
};

ByteBuffer encode_object_header(const ObjectHeader& header);
// `bytes` must be kObjectHeaderBytes long. Errors: kCorrupt, kUnsupported (written by a newer version).
Result<ObjectHeader> decode_object_header(ByteView bytes);

// `length` bytes of a segment, starting at `offset`. They are stored at `position` in the object.
struct StoredExtent {
    std::uint64_t segment = 0;  // the segment's key, which is the LSN of its creation
    std::int64_t offset = 0;
    std::uint64_t position = 0;
    std::uint32_t length = 0;
    std::uint32_t crc = 0;     // CRC-32C of the bytes
    std::uint32_t packed = 0;  // their size in the object if they are compressed, and otherwise 0

    std::uint32_t stored_length() const { return packed > 0 ? packed : length; }
    container::TieredExtent in(container::ObjectId object) const {
        return {object, offset, position, length, crc, -std::int64_t{packed}};
    }
    bool operator==(const StoredExtent&) const = default;
};

struct StoredSegment {
    std::uint64_t segment = 0;
    std::string name;
    bool operator==(const StoredSegment&) const = default;
};

struct ObjectFooter {
    std::vector<StoredSegment> segments;  // sorted by key
    std::vector<StoredExtent> extents;    // sorted by position; they follow the header without gaps

    // The bytes of segments that the extents hold, and how many of them compression has saved.
    std::uint64_t bytes() const;
    std::uint64_t saved_bytes() const;
    bool operator==(const ObjectFooter&) const = default;
};

struct ObjectTrailer {
    std::uint64_t footer_begin = 0;
    std::uint32_t footer_bytes = 0;
    std::uint32_t footer_crc = 0;
    std::uint32_t segments = 0;
    std::uint32_t extents = 0;
    std::uint32_t version = kObjectVersion;
    bool operator==(const ObjectTrailer&) const = default;
};

// Footer and trailer, which end an object. `footer_begin` is where the data ends.
ByteBuffer encode_object_end(const ObjectFooter& footer, std::uint64_t footer_begin);
// `bytes` must be kObjectTrailerBytes long.
Result<ObjectTrailer> decode_object_trailer(ByteView bytes);
// kCorrupt: the footer is inconsistent or does not match the trailer.
Result<ObjectFooter> decode_object_footer(ByteView bytes, const ObjectTrailer& trailer);

}  // namespace millrace::tiering
