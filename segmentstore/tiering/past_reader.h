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

// Whether a reader's error says that the run is missing or damaged, and not that the storage is away.
inline bool is_lost_run(const Error& error) { return error.is(ErrorCode::kNotFound) || error.is(ErrorCode::kCorrupt); }

class PastReader {
public:
    PastReader(storage::ObjectStorage& storage, ContainerId container, const container::PastRun& run)
        : storage_{storage}, name_{container, run.object.epoch, run.object.sequence}, run_{run} {}

    const container::PastRun& run() const { return run_; }
    // Spares the reads that lie within `bytes`, which the caller has read from `position` of the run's object.
    void use(std::uint64_t position, Bytes bytes) {
        held_position_ = position;
        held_ = std::move(bytes);
    }
    Task<Result<container::TimeIndex>> times();
    // Returns the attributes of at most `count` blocks, from block `first` on, in their order.
    Task<Result<std::vector<container::PastAttribute>>> blocks(std::uint64_t first, std::uint64_t count);
    // Returns the next attributes, or none at the end of the run.
    Task<Result<std::vector<container::PastAttribute>>> next();
    // Returns nothing if the run has no entry for the id.
    Task<Result<std::optional<std::int64_t>>> find(container::AttributeId id);

private:
    Task<Result<Bytes>> read(std::uint64_t position, std::size_t length);

    storage::ObjectStorage& storage_;
    const storage::ObjectName name_;
    const container::PastRun run_;
    std::uint64_t next_block_ = 0;
    std::uint64_t held_position_ = 0;
    Bytes held_;
};

}  // namespace millrace::tiering
