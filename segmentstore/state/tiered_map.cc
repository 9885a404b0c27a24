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

std::vector<TieredExtent> TieredMap::replace(std::span<const TieredExtent> fresh) {
    std::vector<TieredExtent> replaced;
    std::vector<TieredExtent> all;
    auto old = extents_.begin();
    for (const TieredExtent& extent : fresh) {
        for (; old != extents_.end() && old->end() <= extent.offset; ++old) all.push_back(*old);
        for (; old != extents_.end() && old->offset < extent.end(); ++old) replaced.push_back(*old);
        all.push_back(extent);
    }
    all.insert(all.end(), old, extents_.end());
    for (std::size_t i = 0; i < all.size(); ++i) {
        MR_CHECK(all[i].end() == (i + 1 < all.size() ? all[i + 1].offset : end_));
    }
    all.shrink_to_fit();
    extents_ = std::move(all);
    return replaced;
}

}  // namespace millrace::container
