// SPDX-License-Identifier: Apache-2.0
//
// The limits of the controller's calls for bookmarks (docs/formats/bookmarks.md). Constants; any thread.
#pragma once

#include <cstddef>

namespace millrace::proto {

inline constexpr std::size_t kBookmarkBytesMax = 256 * 1024;
// The position of a key range also has the keys of each segment.
inline constexpr std::size_t kRangeBookmarkBytesMax = 480 * 1024;
inline constexpr std::size_t kRangeIdBytes = 16;
inline constexpr int kBookmarkTransactionsMax = 64;

}  // namespace millrace::proto
