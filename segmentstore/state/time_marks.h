// SPDX-License-Identifier: Apache-2.0
//
// Unpacks a time index, for tools and compaction. Pure.
#pragma once

#include <vector>

#include "segmentstore/state/time_index.h"

namespace millrace::container {

// In the order of offsets.
std::vector<TimeIndex::Mark> marks_of(const TimeIndex& index);
// The last mark with the highest second.
inline TimeIndex::Mark peak_of(const TimeIndex& index) {
    TimeIndex::Mark peak;
    for (const TimeIndex::Mark mark : marks_of(index)) {
        if (mark.second >= peak.second) peak = mark;
    }
    return peak;
}
// REQUIRES: the marks lie after those that the index has.
inline void append_marks(const std::vector<TimeIndex::Mark>& marks, TimeIndex& index) {
    for (const TimeIndex::Mark mark : marks) index.note(mark.second * 1000, mark.end);
}

}  // namespace millrace::container
