// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/state/shelf_format.h"

#include <algorithm>
#include <set>

#include "common/base/crc32c.h"
#include "common/base/error_reasons.h"
#include "segmentstore/state/shelves.h"
#include "segmentstore/state/topic_snapshot.h"

namespace millrace::container {

namespace {

constexpr std::uint32_t kShelfVersion = 1;
constexpr std::size_t kShelfEntryBytes = 12;
constexpr std::size_t kShelfOffsetsBytes = 36;

}  // namespace

EncodedRow encode_shelf_row(const SnapshotSegment& row) {
    EncodedRow encoded{row.key, crc32c(as_bytes(row.name)), {}, {}};
    LittleEndianWriter{encoded.bytes}.u32(0);
    encode_snapshot_segment(row, encoded.bytes, kPartedSnapshotVersion);
    LittleEndianWriter{encoded.bytes}.patch_u32(0, static_cast<std::uint32_t>(encoded.bytes.size() - 4));
    for (const TieredExtent& extent : row.extents) encoded.objects.push_back(extent.object);
    for (const PastRun& run : row.past) encoded.objects.push_back(run.object);
    if (const auto frames = frames_of(row); frames && *frames) {
        encoded.partition = (*frames)->partition;
        encoded.offsets = (*frames)->offsets(row.key);
    }
    return encoded;
}

ShelfBody encode_shelf(std::span<const EncodedRow> rows, std::size_t page_bytes) {
    ShelfBody body;
    std::set<ObjectId> objects;
    std::vector<ShelfDirectory::Page> pages;
    for (const EncodedRow& row : rows) {
        objects.insert(row.objects.begin(), row.objects.end());
        if (pages.empty() || pages.back().length >= page_bytes) pages.emplace_back();
        ShelfDirectory::Page& page = pages.back();
        page.length += static_cast<std::uint32_t>(row.bytes.size());
        page.crc = crc32c(row.bytes.view(), page.crc);
        ++page.rows;
        body.pages.append(row.bytes.view());
    }
    if (!objects.empty()) body.newest_object = *objects.rbegin();

    LittleEndianWriter out{body.directory};
    out.u32(kShelfVersion);
    out.u32(static_cast<std::uint32_t>(objects.size()));
    for (const ObjectId id : objects) write_object_id(id, out);
    out.u32(static_cast<std::uint32_t>(pages.size()));
    for (const ShelfDirectory::Page& page : pages) {
        out.u32(page.length);
        out.u32(page.crc);
        out.u32(page.rows);
    }
    for (const EncodedRow& row : rows) {
        out.u64(row.key.number());
        out.u32(row.name_crc);
    }
    for (const EncodedRow& row : rows) {
        if (row.partition.empty()) continue;
        out.u32(crc32c(as_bytes(row.partition)));
        out.u64(row.key.number());
        out.i64(row.offsets.first.number());
        out.i64(row.offsets.end.number());
        out.i64(row.offsets.greatest_ms);
    }
    return body;
}

Result<ShelfDirectory> ShelfDirectory::decode(const Bytes& bytes) {
    LittleEndianReader in{bytes.view()};
    const std::uint32_t version = in.u32();
    if (!in.failed() && version > kShelfVersion)
        return Error{ErrorCode::kUnsupported, std::string{kNewerVersionWrote} + "paged-out segment metadata"};
    ShelfDirectory directory;
    for (std::uint32_t left = in.u32(); left > 0 && !in.failed(); --left)
        directory.objects_.push_back(read_object_id(in));
    std::uint64_t begin = 0;
    std::uint64_t rows = 0;
    for (std::uint32_t left = in.u32(); left > 0 && !in.failed(); --left) {
        const Page& page = directory.pages_.emplace_back(Page{begin, in.u32(), in.u32(), in.u32()});
        begin += page.length;
        rows += page.rows;
    }
    if (in.failed() || version == 0 || rows * kShelfEntryBytes > in.remaining() ||
        (in.remaining() - rows * kShelfEntryBytes) % kShelfOffsetsBytes != 0 ||
        !std::ranges::is_sorted(directory.objects_)) {
        return Error{ErrorCode::kCorrupt, "the directory of paged-out segment metadata contradicts itself"};
    }
    directory.entries_ = bytes.slice(bytes.size() - in.remaining(), rows * kShelfEntryBytes);
    directory.offsets_ = bytes.slice(bytes.size() - in.remaining() + directory.entries_.size());
    return directory;
}

std::vector<OffsetRange> ShelfDirectory::offsets_of(std::string_view partition) const {
    std::vector<OffsetRange> ranges;
    const std::uint32_t wanted = crc32c(as_bytes(partition));
    for (LittleEndianReader in{offsets_.view()}; in.remaining() > 0;) {
        const std::uint32_t crc = in.u32();
        const OffsetRange range{SegmentKey{in.u64()}, RecordOffset{in.i64()}, RecordOffset{in.i64()}, in.i64()};
        if (crc == wanted) ranges.push_back(range);
    }
    return ranges;
}

template <class Fits>
std::vector<ShelfDirectory::Match> ShelfDirectory::find_if(Fits fits) const {
    std::vector<Match> matches;
    LittleEndianReader in{entries_.view()};
    for (const Page& page : pages_) {
        for (std::uint32_t row = 0; row < page.rows; ++row) {
            const SegmentKey key{in.u64()};
            if (fits(key, in.u32())) matches.push_back({key, page});
        }
    }
    return matches;
}

std::vector<ShelfDirectory::Match> ShelfDirectory::find(std::string_view name) const {
    return find_if([wanted = crc32c(as_bytes(name))](SegmentKey, std::uint32_t crc) { return crc == wanted; });
}

std::vector<ShelfDirectory::Match> ShelfDirectory::find(SegmentKey key) const {
    return find_if([key](SegmentKey listed, std::uint32_t) { return listed == key; });
}

Result<std::vector<ShelvedRow>> decode_shelf_page(ByteView page) {
    std::vector<ShelvedRow> rows;
    for (LittleEndianReader in{page}; in.remaining() > 0;) {
        const ByteView bytes = in.bytes(in.u32());
        if (in.failed()) return Error{ErrorCode::kCorrupt, "a page of paged-out segment metadata ends inside a row"};
        MR_TRY(SnapshotSegment row, decode_snapshot_segment(bytes, kPartedSnapshotVersion));
        if (!row.sealed || row.merged || !has_shelvable_name(row.name))
            return Error{ErrorCode::kCorrupt, "paged-out segment metadata has a segment that must stay in memory"};
        rows.push_back({std::move(row), static_cast<std::uint32_t>(bytes.size() + 4)});
    }
    return rows;
}

}  // namespace millrace::container
