// SPDX-License-Identifier: Apache-2.0
//
// A list of consecutive extents of one segment, as a page of an index object or a snapshot stores it
// (docs/formats/compaction.md). The list has no offsets, so a merge can move a page to another segment. Pure.
#pragma once

#include <optional>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/result.h"
#include "segmentstore/state/tiered_map.h"

namespace millrace::container {

inline constexpr std::size_t kListedExtentBytes = 40;
// A reader decodes a whole page to find one extent.
inline constexpr std::size_t kPageExtentsMax = 256;

void encode_listed_extent(const TieredExtent& extent, ByteBuffer& out);
// The extents get offsets such that the last one ends at `end`. Returns nothing if the bytes are not such a list.
std::optional<std::vector<TieredExtent>> decode_listed_extents(ByteView bytes, std::int64_t end);
// Returns the extents that `page` stands for. REQUIRES: the checksum of `bytes` was verified. Errors: kCorrupt.
Result<std::vector<TieredExtent>> decode_page(const TieredExtent& page, ByteView bytes);

}  // namespace millrace::container
