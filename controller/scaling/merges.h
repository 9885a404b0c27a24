// SPDX-License-Identifier: Apache-2.0
//
// Chooses which neighbouring segments merge. The lightest pairs merge first, so the segments stay even when the
// stream's minimum stops the merging early. Pure.
#pragma once

#include <cstddef>
#include <vector>

namespace millrace::controller::scaling {

struct MergeCandidate {
    double load = 0;
    double width = 0;          // the width of the segment's key range
    bool joins_lower = false;  // whether it may merge with the previous candidate
};

// The candidates [begin, end) become one segment.
struct MergeRun {
    std::size_t begin = 0;
    std::size_t end = 0;
};

// Each returned run has a load below `load_limit`. Together, the runs remove at most `removable` segments.
std::vector<MergeRun> choose_merges(std::vector<MergeCandidate> candidates, double load_limit, std::size_t removable);

}  // namespace millrace::controller::scaling
