// SPDX-License-Identifier: Apache-2.0
//
// Finds the offset up to which a limit on size or age lets a partition's records go. Each search errs towards keeping
// records. It looks at a bounded number of the oldest segments, so a large backlog takes several cuts.
// Thread rule: the container's executor. Lifetime: the container and the name outlive the call.
#pragma once

#include "segmentstore/topics/stored_frames.h"

namespace millrace::topics {

// The size of the partition's frames from an offset on, without the bytes that a broker of Kafka would not store. The
// offset 0 needs no read, but also counts the cleaned records that a front still holds after their cut.
Task<Result<std::int64_t>> kept_bytes(container::Container& container, std::string_view partition, RecordOffset from);

// Both return 0 if no record may go. Errors: those of StoredFrames::load().
Task<Result<RecordOffset>> offset_leaving(container::Container& container, std::string_view partition,
                                          std::int64_t bytes);
Task<Result<RecordOffset>> offset_stored_before(container::Container& container, std::string_view partition,
                                                std::int64_t time_ms);

}  // namespace millrace::topics
