// SPDX-License-Identifier: Apache-2.0
//
// One batch of a journal file, read and checked.
// Thread rule: the journal's executor.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "common/runtime/task.h"
#include "segmentstore/log/journal/batch.h"
#include "segmentstore/log/journal/journal_file.h"

namespace millrace::log {

struct WholeBatch {
    BatchHeader header;
    std::vector<DecodedRecord> records;  // bodies are valid until the window moves

    // The first entry whose body fails its checksum, or null.
    const DecodedRecord* damaged_entry() const;
};

// The expected offset, sequence number and predecessor of a batch.
struct BatchPlace {
    std::uint64_t offset = kBlockBytes;
    std::optional<std::uint64_t> batch_seq;  // if empty, any sequence number is accepted
    std::uint32_t previous_crc = 0;
};

// Reads the batch at `place`. Returns kCorrupt if it is incomplete or not the expected one; the detail says what is
// wrong, not where.
Task<Result<WholeBatch>> read_batch(FileWindow& window, FileHeader file, BatchPlace place,
                                    BodyChecks checks = BodyChecks::kAll);

}  // namespace millrace::log
