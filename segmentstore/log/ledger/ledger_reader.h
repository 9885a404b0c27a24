// SPDX-License-Identifier: Apache-2.0
//
// Reads a log's entries from any member that has them. For sequential reads it prefetches about kAheadBytes, estimated
// from the size of recent entries.
// Thread rule: one executor. Lifetime: all calls must have ended before destruction.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "segmentstore/log/ledger/bookie_watch.h"
#include "segmentstore/log/ledger/log_record.h"

namespace millrace::ledger {

class LedgerReader {
public:
    static constexpr std::size_t kAheadBytes = 8 * 1024 * 1024;
    static constexpr std::size_t kAheadEntries = 64;

    struct Place {
        LedgerRun run;
        EntryId entry;
    };
    // Returns an entry's location, or nothing if the entry does not exist.
    using Finder = std::function<std::optional<Place>(log::Index)>;

    // `watch` must outlive the reader and its calls.
    LedgerReader(Clock& clock, BookieWatch& watch, Finder finder, std::chrono::nanoseconds max_wait);

    // Returns the whole body. Errors: kNotFound; kCorrupt (no member has an intact copy); kUnavailable (members that
    // may have one did not answer within `max_wait`); kClosed.
    Task<Result<Bytes>> read(log::Index index);
    // Call this periodically. It frees the cached entries of an idle reader.
    void look();
    void close();

private:
    struct Fetch {
        std::optional<Result<Bytes>> body;
        Signal done;
    };
    using FetchPtr = std::shared_ptr<Fetch>;

    FetchPtr fetch(log::Index index);
    void read_ahead(log::Index index);

    Clock& clock_;
    BookieWatch& watch_;
    const Finder finder_;
    const std::chrono::nanoseconds max_wait_;
    std::map<log::Index, FetchPtr> fetches_;
    std::vector<FetchPtr> awaited_;  // fetches that a read() is waiting for
    log::Index last_;                // the last index read
    std::size_t in_order_ = 0;       // consecutive sequential reads
    // The size of the largest recent body. It starts at the maximum to limit prefetching at startup, when all
    // containers read their logs.
    std::size_t largest_ = log::DurableLog::kMaxEntryBytes;
    bool used_ = false;  // read() was called since the last look()
    bool closed_ = false;
};

}  // namespace millrace::ledger
