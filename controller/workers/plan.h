// SPDX-License-Identifier: Apache-2.0
//
// Decides who gets which keys (docs/internals/decisions/workers.md#the-plan). A wrong plan costs time, but no event.
// Pure.
#pragma once

#include <optional>
#include <set>

#include "controller/workers/roster.h"

namespace millrace::controller::workers {

inline constexpr int kRangesMax = 256;

// A range without its id.
using Heir = records::RangeRecord;

struct Plan {
    std::map<int, std::vector<Heir>> heirs;  // of the ranges that end now, by index
    std::set<int> yields;                    // the ranges that are to commit and end, because they will change hands
    bool ends_pruning = false;               // then every range has one heir with the same keys
};
Plan make_plan(const records::WorkersRecord& record, const Roster& roster);

// Whether a meeting would save ranges, or the reading of foreign keys.
bool wants_meeting(const records::WorkersRecord& record, const Roster& roster);

// The ranges after a meeting at this position.
struct Layout {
    std::vector<Heir> heirs;
    std::optional<records::WorkersRouting> prunes_by;
};
Layout make_layout(const records::WorkersRecord& record, const Roster& roster, const proto::PlacesByStream& position);

}  // namespace millrace::controller::workers
