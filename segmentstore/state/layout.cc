// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/state/layout.h"

#include <algorithm>

#include "common/model/key_routing.h"
#include "common/runtime/mutant.h"

namespace millrace::container {

std::optional<Layout> Layout::of(const KeyRange& keys, std::span<const OpenSegment> open,
                                 std::optional<SegmentKey> horizon) {
    Layout layout;
    layout.keys_ = keys;
    std::vector<double> borders{keys.low};
    for (const OpenSegment& segment : open) {
        for (const double border : {segment.keys.low, segment.keys.high}) {
            if (border > keys.low && border < keys.high) borders.push_back(border);
        }
    }
    std::ranges::sort(borders);
    for (const double low : borders) {
        const OpenSegment* owner = nullptr;
        for (const OpenSegment& segment : open) {
            if (!segment.keys.contains(low) || (horizon && segment.key > *horizon)) continue;
            owner = &segment;
            if (!horizon && !MR_MUTANT("topics.batch_goes_to_newest")) break;
        }
        if (owner == nullptr) return std::nullopt;
        const auto index = static_cast<std::size_t>(std::ranges::find(layout.segments_, owner->key, &OpenSegment::key) -
                                                    layout.segments_.begin());
        if (index == layout.segments_.size()) layout.segments_.push_back(*owner);
        if (!layout.owners_.empty() && layout.owners_.back() == index) continue;
        layout.lows_.push_back(low);
        layout.owners_.push_back(index);
    }
    return layout;
}

bool Layout::has(SegmentKey segment) const {
    return std::ranges::find(segments_, segment, &OpenSegment::key) != segments_.end();
}

std::size_t Layout::segment_of(double position) const {
    if (!MR_MUTANT("topics.keys_are_not_folded")) position = fold_position(position, keys_);
    const auto after = std::upper_bound(lows_.begin() + 1, lows_.end(), position);
    return owners_[static_cast<std::size_t>(after - lows_.begin()) - 1];
}

}  // namespace millrace::container
