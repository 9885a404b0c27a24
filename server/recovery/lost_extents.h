// SPDX-License-Identifier: Apache-2.0
//
// Finds the extents of a snapshot that long-term storage has lost. Most of them stay in their rows, so that a recovery
// drops no intact byte, and the operator restores or accepts them later (docs/internals/decisions/recovery.md).
// Thread rule: one executor. Lifetime: all references outlive the call.
#pragma once

#include <map>
#include <set>
#include <vector>

#include "server/recovery/salvage.h"

namespace millrace::recovery {

// By segment, in the order of their offsets.
using LostExtents = std::map<container::SegmentKey, std::vector<container::TieredExtent>>;

// Reads each extent in the objects `source.missing`, because a damaged object usually has intact ones too.
Task<Result<LostExtents>> find_lost_extents(const RowSource& source, const container::Snapshot& snapshot);

// Pure. Returns the segments that keep all their extents. The others must be cut to their longest intact run.
std::set<container::SegmentKey> choose_uncut(const container::Snapshot& snapshot,
                                             const container::SnapshotTopics& topics, const LostExtents& lost);

// Reports the lost extents of the uncut segments, and marks their objects as damaged for the new servers.
Task<Result<void>> report_lost_extents(const RowSource& source, const LostExtents& lost, SalvagedContainer& into);

}  // namespace millrace::recovery
