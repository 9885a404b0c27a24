// SPDX-License-Identifier: Apache-2.0
//
// Reads the stored bytes of a snapshot's rows during a recovery. Thread rule: one executor. Lifetime: the references
// outlive the functions that read.
#pragma once

#include <set>

#include "segmentstore/state/frame_walks.h"
#include "server/recovery/old_log.h"

namespace millrace::recovery {

struct RowSource {
    storage::ObjectStorage& storage;
    ContainerId id;
    const OldLog* log = nullptr;              // null: the bytes that only the log has are not available
    std::set<container::ObjectId> missing{};  // missing or damaged objects; only their intact extents are available

    // The function's errors: kCorrupt, those of the storage and the disks.
    container::ReadStored reader_of(const container::SnapshotSegment& row) const;
};

}  // namespace millrace::recovery
