// SPDX-License-Identifier: Apache-2.0
//
// The rules that every operation of a log obeys. Admission and replay both pass each operation through
// accept_operation(), so a container cannot log an operation that it would refuse at its next start. The rules use only
// the admitted state, which is the same in both cases.
// Thread rule: the container's executor.
#pragma once

#include "common/base/result.h"
#include "segmentstore/state/segment_table.h"

namespace millrace::container {

struct ScannedFrames;

// The parts of an operation that the caller has looked up or parsed.
struct Operands {
    const Segment* source = nullptr;  // of a merge
    ScannedFrames* frames = nullptr;  // of an append to a topic; accept_operation() moves them away
};

// Checks the operation, applies it to the admitted state, and completes `change` for SegmentTable::apply(), apart from
// its place in the log and `of_storage`.
// REQUIRES: `change` has its segment and data_bytes.
// Errors: kCorrupt. The table is then of no further use.
Result<void> accept_operation(const Operation& operation, Lsn lsn, Operands operands, SegmentTable& table,
                              TableChange& change);

}  // namespace millrace::container
