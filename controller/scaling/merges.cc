// SPDX-License-Identifier: Apache-2.0
#include "controller/scaling/merges.h"

#include <functional>
#include <iterator>
#include <queue>
#include <set>
#include <utility>

namespace millrace::controller::scaling {

std::vector<MergeRun> choose_merges(std::vector<MergeCandidate> candidates, double load_limit, std::size_t removable) {
    // The first candidate of each run accumulates the run's load and width.
    std::set<std::size_t> begins{candidates.size()};
    using Border = std::pair<double, std::size_t>;  // the last computed cost, and the upper candidate's index
    std::priority_queue<Border, std::vector<Border>, std::greater<>> borders;
    for (std::size_t i = 0; i < candidates.size(); ++i) {
        begins.insert(i);
        if (i > 0 && candidates[i].joins_lower) borders.emplace(0.0, i);
    }
    while (removable > 0 && !borders.empty()) {
        const auto [seen, index] = borders.top();
        borders.pop();
        const MergeCandidate& upper = candidates[index];
        MergeCandidate& lower = candidates[*std::prev(begins.find(index))];
        if (lower.load + upper.load >= load_limit) continue;
        // The widths break ties between idle pairs. Costs only grow, so a stale border just goes back into the queue.
        if (const double cost = lower.load + upper.load + (lower.width + upper.width) / 10; cost > seen) {
            borders.emplace(cost, index);
            continue;
        }
        lower.load += upper.load;
        lower.width += upper.width;
        begins.erase(index);
        --removable;
    }
    std::vector<MergeRun> runs;
    std::size_t begin = 0;
    for (const std::size_t end : begins) {
        if (end - begin > 1) runs.push_back({begin, end});
        begin = end;
    }
    return runs;
}

}  // namespace millrace::controller::scaling
