// SPDX-License-Identifier: Apache-2.0
//
// The limits of the controller's calls for bookmarks (docs/formats/bookmarks.md). Constants; any thread.
#pragma once

#include <cstddef>

namespace millrace::proto {

inline constexpr std::size_t kBookmarkBytesMax = 256 * 1024;
inline constexpr int kBookmarkTransactionsMax = 64;

}  // namespace millrace::proto
