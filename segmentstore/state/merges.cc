// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/state/merges.h"

#include <algorithm>

namespace millrace::container {

namespace {

void collect_adoptable(const Segment& target, Lsn lsn, std::int64_t base, std::vector<TieredExtent>& extents) {
    for (const auto& source : target.sources) {
        if (!is_merged_by(*source, lsn)) break;
        const std::int64_t begin = base + source->merged->offset;
        for (const TieredExtent& extent : source->tiered.extents()) extents.emplace_back(extent).offset += begin;
        collect_adoptable(*source, lsn, begin, extents);
    }
}

}  // namespace

std::shared_ptr<Segment> source_at(const Segment& target, std::int64_t offset) {
    const auto found = std::partition_point(target.sources.begin(), target.sources.end(),
                                            [offset](const auto& source) { return end_in_target(*source) <= offset; });
    return found != target.sources.end() && (*found)->merged->offset <= offset ? *found : nullptr;
}

Bytes find_cached(const Segment& segment, std::int64_t offset, std::size_t length) {
    Bytes data = segment.cache.find(offset, length);
    if (!data.empty()) return data;
    const auto source = source_at(segment, offset);
    return source ? find_cached(*source, offset - source->merged->offset, length) : Bytes{};
}

void mark_moved(Segment& segment, std::int64_t offset) {
    segment.cache.moved_before(offset);
    if (const auto source = source_at(segment, offset - 1)) mark_moved(*source, offset - source->merged->offset);
}

std::vector<TieredExtent> adoptable_extents(const Segment& target, Lsn lsn) {
    std::vector<TieredExtent> extents;
    collect_adoptable(target, lsn, 0, extents);
    return extents;
}

}  // namespace millrace::container
