// SPDX-License-Identifier: Apache-2.0
#include "common/model/segment_places.h"

#include <algorithm>

namespace millrace {

bool has_passed(const SegmentPlaces& places, const KeyRange& read, SegmentId segment, const KeyRange& keys) {
    const auto precedes = [&keys](const auto& older) { return older.second.keys.overlaps(keys); };
    return read.overlaps(keys) && !places.contains(segment) &&
           std::none_of(places.begin(), places.lower_bound(segment), precedes);
}

std::vector<SegmentId> unblocked_in(const SegmentPlaces& places) {
    std::vector<SegmentId> unblocked;
    std::map<double, double> lows;  // the keys of the older segments: each upper bound, with its lower one
    for (const auto& [segment, place] : places) {
        KeyRange joined = place.keys;
        auto older = lows.upper_bound(joined.low);
        if (older == lows.end() || older->second >= joined.high) unblocked.push_back(segment);
        for (; older != lows.end() && older->second < place.keys.high; older = lows.erase(older))
            joined = {std::min(joined.low, older->second), std::max(joined.high, older->first)};
        lows.emplace(joined.high, joined.low);
    }
    return unblocked;
}

}  // namespace millrace
