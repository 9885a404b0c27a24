// SPDX-License-Identifier: Apache-2.0
//
// Compresses and expands the extents of an object (docs/formats/object.md#compressed-extents). Pure; any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <span>

#include "common/base/bytes.h"
#include "segmentstore/state/tiered_map.h"

namespace millrace::tiering {

// The checksum and the overhang, which precede the zstd frame.
inline constexpr std::size_t kCompressedHeadBytes = 8;

// Returns the stored form of the extent that consists of `pieces`, or nothing if it would save too little.
// `overhang` is the number of bytes by which the extent's last event reaches beyond it.
Bytes compress_extent(std::span<const Bytes> pieces, std::optional<std::uint32_t> overhang = {});
// Checks the stored form of the extent against its checksum, without expanding it.
bool is_stored_intact(const container::TieredExtent& extent, ByteView stored);
// Checks the stored form of the extent, and returns the segment's bytes. Returns nothing if it is damaged.
Bytes expand_extent(const container::TieredExtent& extent, const Bytes& stored);
// Reads the overhang from the head of a compressed extent, without a check.
std::optional<std::uint32_t> overhang_in(ByteView head);

}  // namespace millrace::tiering
