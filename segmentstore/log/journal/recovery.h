// SPDX-License-Identifier: Apache-2.0
//
// Recovers the journal's state from its files at startup (docs/formats/journal.md, "Reading a journal"). Recovery only
// reads; afterwards the journal creates a new file and removes old ones.
//
// The newest file with an intact first batch lists the older files and the valid length of each.
// - In a listed file, any bad batch is damage.
// - In the newest file, the first bad batch is damage if a later batch proves that it was durable. Otherwise it is a
//   torn tail.
// - Damage to only an entry's body affects only that log. The entry keeps its place, and reading it fails.
// - Batches that are not proven durable may exist only in a cache. Recovery returns them for the journal to rewrite.
// - Retired files may be missing, even between others. A log with such a gap must be truncated to at least the gap's
//   end.
// - With JournalVariant::salvage, recovery skips damaged batches and missing older files instead of failing.
// Thread rule: the journal's executor.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "common/runtime/runtime.h"
#include "segmentstore/log/journal/entry_index.h"
#include "segmentstore/log/journal/format.h"
#include "segmentstore/log/journal/journal.h"
#include "segmentstore/log/journal/journal_variant.h"
#include "segmentstore/log/journal/sealed_file.h"

namespace millrace::log {

struct RecoveredLog {
    std::uint64_t epoch = 0;
    EntryIndex entries;
    Index first{1};  // the first needed index; all entries from here on exist
    std::string anchor;
};

// An entry, a promise or a truncation that has to be written again.
struct TailRecord {
    RecordHeader header;
    ByteBuffer body;
};

struct Recovered {
    std::optional<StoreUuid> store;              // empty if the directory had no journal file
    std::map<std::uint32_t, RecoveredLog> logs;  // excludes the records in `tail`
    std::vector<SealedFile> files;               // the files that are still needed, oldest first
    std::vector<TailRecord> tail;
    std::uint64_t next_file_seq = 1;
    std::uint64_t next_batch_seq = 1;
    std::uint64_t total_bytes = 0;  // the size of `files` on disk
    // Files that were never finished. The journal may remove them at once.
    std::vector<std::string> unfinished;
    // Files that were created but never used. The journal may remove them at once to free space. Also in `useless`.
    std::vector<std::string> unused;
    // Files to remove because they hold nothing needed, and files to shorten (as indexes into `files`). The journal
    // must do neither until the next file's first batch is durable.
    std::vector<std::string> useless;
    std::vector<std::size_t> oversized;
    // Describes the torn tail for the diagnostic log. Empty if the journal ended cleanly.
    std::string torn;
    // Describes the last damage that salvage skipped. Empty if there was none.
    std::string salvaged;
};

Task<Result<Recovered>> recover(Runtime runtime, std::string directory, JournalVariant variant = {});

// See JournalOptions::store.
Result<void> check_store(const Recovered& recovered, const std::optional<StoreUuid>& expected,
                         const std::string& directory);

}  // namespace millrace::log
