// SPDX-License-Identifier: Apache-2.0
//
// A read-only view of a journal on disk, for inspection. A live journal may appear damaged, because its files change
// during the scan; retry in that case.
// Thread rule: one executor.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/runtime/runtime.h"
#include "segmentstore/log/durable_log.h"
#include "segmentstore/log/journal/batch_reader.h"
#include "segmentstore/log/journal/format.h"

namespace millrace::log {

class JournalView {
public:
    // Reads and checks all valid batches, as recovery does. `store`: see JournalOptions. Errors: as Journal::open.
    // With `salvage`, it skips damage as a bookie does, and reads of lost entries fail with kCorrupt.
    static Task<Result<std::unique_ptr<JournalView>>> open(Runtime runtime, std::string directory,
                                                           std::optional<StoreUuid> store, bool salvage = false);
    virtual ~JournalView() = default;

    // The logs that have ever had an owner, in order.
    virtual std::vector<ContainerId> logs() const = 0;
    // Returns a read-only log: append(), truncate() and confirm_ownership() fail with kFailedPrecondition. The view
    // must outlive it. REQUIRES: `id` is in logs().
    virtual std::unique_ptr<DurableLog> log(ContainerId id) = 0;
    // Describes where the last write was torn; empty if it was not.
    virtual const std::string& torn() const = 0;
};

// One file of a journal directory.
struct JournalFileInfo {
    std::string name;
    std::uint64_t bytes = 0;
    std::optional<FileHeader> header;  // empty if the file is unfinished or damaged
    std::uint64_t batches = 0;
    std::uint64_t records = 0;
    std::uint64_t first_batch = 0;
    std::uint64_t last_batch = 0;
    std::uint64_t end = 0;  // the offset after the last batch
    std::uint64_t last_wall_time_ms = 0;
    std::string remark;  // what is wrong with the header
};

// Called with each whole batch, and its offset. The records are valid during the call.
using BatchVisitor = std::function<void(const JournalFileInfo& file, std::uint64_t offset, const WholeBatch& batch)>;

// Lists all files in order, and visits each file's batches up to the first incomplete one. Only JournalView::open can
// tell whether that is the end of the data or damage.
Task<Result<std::vector<JournalFileInfo>>> list_journal_files(Runtime runtime, std::string directory,
                                                              BatchVisitor visit);

}  // namespace millrace::log
