// SPDX-License-Identifier: Apache-2.0
//
// Turns the options of 'millrace stream scale' into the segments to seal and the ranges that replace them. Pure.
#pragma once

#include <cstddef>
#include <string>
#include <vector>

#include "common/base/result.h"
#include "millrace/stream_manager.h"

namespace millrace::cli {

inline constexpr int kStreamSegmentsMax = 10'000;

struct ScaleRequest {
    enum class Kind : std::uint8_t { kEven, kSplit, kMerge, kRanges };
    Kind kind = Kind::kEven;
    std::vector<SegmentId> segments{};  // not for kEven
    std::size_t parts = 0;              // kEven: of the stream; kSplit: of each segment
    std::vector<KeyRange> ranges{};     // only for kRanges
};

// Both lists are empty if the stream is as requested.
struct ScaleStep {
    std::vector<SegmentId> sealed;
    std::vector<KeyRange> ranges;
};

// The controller's refusal has no reason, so this checks the controller's rules first, and names the broken one.
Result<ScaleStep> plan_scale(const StreamName& name, const StreamDescription& stream, const ScaleRequest& request);

// Returns the shortest text that parses back to the same number.
std::string spell_exactly(double key);

}  // namespace millrace::cli
