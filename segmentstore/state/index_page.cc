// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/state/index_page.h"

#include <algorithm>

#include "common/base/binary.h"

namespace millrace::container {

void encode_listed_extent(const TieredExtent& extent, ByteBuffer& bytes) {
    LittleEndianWriter out{bytes};
    out.u64(extent.object.epoch.number());
    out.u64(extent.object.sequence);
    out.u64(extent.position);
    out.u32(extent.length);
    out.u32(extent.crc);
    out.i64(extent.span);
}

std::optional<std::vector<TieredExtent>> decode_listed_extents(ByteView bytes, std::int64_t end) {
    if (bytes.size() % kListedExtentBytes != 0) return std::nullopt;
    LittleEndianReader in{bytes};
    std::vector<TieredExtent> extents(bytes.size() / kListedExtentBytes);
    for (TieredExtent& extent : extents) {
        extent = {{OwnerEpoch{in.u64()}, in.u64()}, 0, in.u64(), in.u32(), in.u32(), in.i64()};
    }
    for (auto extent = extents.rbegin(); extent != extents.rend(); ++extent) {
        const std::int64_t covered = extent->end();
        if (extent->length == 0 || extent->span <= -std::int64_t{extent->length} || covered > end) return std::nullopt;
        extent->offset = end -= covered;
    }
    return extents;
}

Result<std::vector<TieredExtent>> decode_page(const TieredExtent& page, ByteView bytes) {
    auto extents = decode_listed_extents(bytes, page.end());
    // An index is newer than its members. This check also ends every descent through pages.
    const auto is_older = [&page](const TieredExtent& extent) { return extent.object < page.object; };
    if (!extents || extents->empty() || extents->front().offset != page.offset ||
        !std::ranges::all_of(*extents, is_older)) {
        return Error{ErrorCode::kCorrupt, "the page at position " + std::to_string(page.position) +
                                              " of an index object does not match its reference"};
    }
    return std::move(*extents);
}

}  // namespace millrace::container
