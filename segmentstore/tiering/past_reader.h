// SPDX-License-Identifier: Apache-2.0
//
// Reads a run of a segment's past from long-term storage. All kCorrupt errors name the object.
// Thread rule: one executor. Lifetime: the storage outlives the reader.
#pragma once

#include <vector>

#include "segmentstore/state/past_run.h"
#include "segmentstore/state/time_index.h"
#include "segmentstore/storage/object_storage.h"

namespace millrace::tiering {

class PastReader {
public:
    PastReader(storage::ObjectStorage& storage, ContainerId container, const container::PastRun& run)
        : storage_{storage}, name_{container, run.object.epoch, run.object.sequence}, run_{run} {}

    const container::PastRun& run() const { return run_; }
    Task<Result<container::TimeIndex>> times();
    // Returns the attributes of at most `count` blocks, from block `first` on, in their order.
    Task<Result<std::vector<container::PastAttribute>>> blocks(std::uint64_t first, std::uint64_t count);
    // Returns the next attributes, or none at the end of the run.
    Task<Result<std::vector<container::PastAttribute>>> next();
    // Returns nothing if the run has no entry for the id.
    Task<Result<std::optional<std::int64_t>>> find(container::AttributeId id);

private:
    storage::ObjectStorage& storage_;
    const storage::ObjectName name_;
    const container::PastRun run_;
    std::uint64_t next_block_ = 0;
};

}  // namespace millrace::tiering
