// SPDX-License-Identifier: Apache-2.0
//
// The body of a shelf: pages of snapshot rows, and a directory that finds a row by its segment's key or name
// (docs/formats/snapshot.md#shelves). Pure.
#pragma once

#include <cstdint>
#include <span>
#include <string_view>
#include <vector>

#include "common/base/binary.h"
#include "segmentstore/state/segment_frames.h"
#include "segmentstore/state/snapshot.h"

namespace millrace::container {

inline void write_object_id(ObjectId id, LittleEndianWriter& out) {
    out.u64(id.epoch.number());
    out.u64(id.sequence);
}
inline ObjectId read_object_id(LittleEndianReader& in) { return {OwnerEpoch{in.u64()}, in.u64()}; }

// A row as a page holds it.
struct EncodedRow {
    SegmentKey key;
    std::uint32_t name_crc = 0;
    ByteBuffer bytes;
    std::vector<ObjectId> objects;  // those that the row refers to
    std::string partition{};        // empty unless the segment belongs to a topic
    OffsetRange offsets{};
};
EncodedRow encode_shelf_row(const SnapshotSegment& row);

struct ShelfBody {
    ByteBuffer pages;
    ByteBuffer directory;  // follows the pages
    ObjectId newest_object;
};
// A page ends with the first row that takes it to `page_bytes`.
ShelfBody encode_shelf(std::span<const EncodedRow> rows, std::size_t page_bytes);

class ShelfDirectory {
public:
    struct Page {
        std::uint64_t begin = 0;  // counted from the first page
        std::uint32_t length = 0;
        std::uint32_t crc = 0;
        std::uint32_t rows = 0;
    };
    struct Match {
        SegmentKey key;
        Page page;
    };

    // REQUIRES: the checksum was verified. Errors: kCorrupt, kUnsupported.
    static Result<ShelfDirectory> decode(const Bytes& bytes);

    // The objects that the rows refer to, sorted.
    const std::vector<ObjectId>& objects() const { return objects_; }
    const std::vector<Page>& pages() const { return pages_; }
    // Other names can have the same checksum, so the caller must look at the rows.
    std::vector<Match> find(std::string_view name) const;
    std::vector<Match> find(SegmentKey key) const;
    // The ranges of a partition's segments. The same caution applies to its name.
    std::vector<OffsetRange> offsets_of(std::string_view partition) const;

private:
    template <class Fits>
    std::vector<Match> find_if(Fits fits) const;

    std::vector<ObjectId> objects_;
    std::vector<Page> pages_;
    Bytes entries_;  // they stay encoded, because a lookup passes them only once
    Bytes offsets_;
};

struct ShelvedRow {
    SnapshotSegment row;
    std::uint32_t bytes = 0;  // its size in the page
};
// REQUIRES: the checksum was verified. Errors: kCorrupt, kUnsupported.
Result<std::vector<ShelvedRow>> decode_shelf_page(ByteView page);

}  // namespace millrace::container
