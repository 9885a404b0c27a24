// SPDX-License-Identifier: Apache-2.0
//
// One zstd frame, as extents, log entries and the blocks of a connection hold it
// (docs/internals/decisions/compression.md). Any thread.
#pragma once

#include <cstddef>
#include <span>

#include "common/base/bytes.h"

namespace millrace::zstd {

// This many bytes show whether more of their kind would shrink.
inline constexpr std::size_t kSampleBytes = std::size_t{16} * 1024;

// Appends the frame of all pieces to `out`. Returns false, and leaves `out` as it was, if that would save too little.
bool compress(std::span<const ByteView> pieces, ByteBuffer& out);
bool compress(std::span<const Bytes> pieces, ByteBuffer& out);
// Returns whether `frame` is one intact frame whose contents have exactly the size of `plain`.
[[nodiscard]] bool expand(ByteView frame, MutableByteView plain);

}  // namespace millrace::zstd
