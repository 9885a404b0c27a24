// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/state/tiered_map.h"

#include <algorithm>
#include <iterator>

#include "common/base/check.h"

namespace millrace::container {

void TieredMap::add(const TieredExtent& extent) {
    MR_CHECK(extent.length > 0 && (extents_.empty() || extent.offset == extents_.back().end()));
    // Doubling would leave too much memory unused, because a server may hold millions of extents.
    if (extents_.size() == extents_.capacity()) extents_.reserve(extents_.size() + extents_.size() / 2 + 1);
    extents_.push_back(extent);
    end_ = extent.end();
}

const TieredExtent* TieredMap::find(std::int64_t offset) const {
    const auto after = std::upper_bound(extents_.begin(), extents_.end(), offset,
                                        [](std::int64_t at, const TieredExtent& e) { return at < e.offset; });
    if (after == extents_.begin()) return nullptr;
    const TieredExtent& extent = *std::prev(after);
    return offset < extent.end() ? &extent : nullptr;
}

std::vector<TieredExtent> TieredMap::drop_before(std::int64_t offset) {
    const auto kept = std::ranges::partition_point(extents_, [&](const TieredExtent& e) { return e.end() <= offset; });
    std::vector<TieredExtent> dropped{extents_.begin(), kept};
    extents_.erase(extents_.begin(), kept);
    if (extents_.size() < extents_.capacity() / 2) extents_.shrink_to_fit();
    return dropped;
}

}  // namespace millrace::container
