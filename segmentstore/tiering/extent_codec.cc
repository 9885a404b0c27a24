// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/tiering/extent_codec.h"

#include <utility>

#include "common/base/binary.h"
#include "common/base/crc32c.h"
#include "common/compression/zstd.h"
#include "segmentstore/tiering/object_format.h"

namespace millrace::tiering {

namespace {

constexpr std::uint32_t kUnknownOverhang = UINT32_MAX;

}  // namespace

Bytes compress_extent(std::span<const Bytes> pieces, std::optional<std::uint32_t> overhang) {
    ByteBuffer stored;
    LittleEndianWriter head{stored};
    head.u32(0);
    head.u32(overhang.value_or(kUnknownOverhang));
    if (!zstd::compress(pieces, stored)) return {};
    head.patch_u32(0, crc32c(stored.view().subspan(4)));
    // The buffer has room for a frame that barely shrinks.
    return Bytes::copy_of(stored.view());
}

bool is_stored_intact(const container::TieredExtent& extent, ByteView stored) {
    if (stored.size() != extent.stored_length()) return false;
    if (!extent.is_compressed()) return crc32c(stored) == extent.crc;
    return stored.size() >= kCompressedHeadBytes && extent.length <= kMaxExtentBytes &&
           LittleEndianReader{stored}.u32() == crc32c(stored.subspan(4));
}

Bytes expand_extent(const container::TieredExtent& extent, const Bytes& stored) {
    if (!is_stored_intact(extent, stored.view())) return {};
    if (!extent.is_compressed()) return stored;
    ByteBuffer plain;
    plain.resize(extent.length);
    const bool is_intact = zstd::expand(stored.view().subspan(kCompressedHeadBytes), plain.mutable_view()) &&
                           crc32c(plain.view()) == extent.crc;
    return is_intact ? Bytes{std::move(plain)} : Bytes{};
}

std::optional<std::uint32_t> overhang_in(ByteView head) {
    LittleEndianReader in{head};
    (void)in.u32();
    const std::uint32_t overhang = in.u32();
    return in.failed() || overhang == kUnknownOverhang ? std::nullopt : std::optional{overhang};
}

}  // namespace millrace::tiering
