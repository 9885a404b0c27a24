// SPDX-License-Identifier: Apache-2.0
//
// The journal of a store: the entries of all its logs, in one sequence of preallocated files
// (docs/formats/journal.md). It takes everything that is queued, writes it as one batch, syncs, and
// acknowledges. One batch is in flight, and by default there is no timer.
// Thread rule: one executor. Lifetime: close() must have completed before destruction.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/base/result.h"
#include "common/base/tunable.h"
#include "common/runtime/runtime.h"
#include "segmentstore/log/journal/format.h"
#include "segmentstore/log/logs.h"

namespace millrace::log {

struct JournalOptions {
    // A container's entries have up to 1 MiB, and a file must hold four of them.
    static constexpr TunableNumber kFileBytes{.initial = 64 << 20, .min = 4 << 20, .max = 1 << 30};
    static constexpr TunableNumber kBatchBytesMax{.initial = 2 << 20, .min = 64 << 10, .max = 64 << 20};
    static constexpr TunableTime kSyncInterval{.initial = std::chrono::seconds{0},
                                               .max = std::chrono::milliseconds{100}};
    static constexpr TunableNumber kTotalBytesMax{.initial = 0};
    static constexpr TunableNumber kKeepFreeBytes{.initial = 64 << 20};

    std::string directory;
    // The store that the files must belong to. If empty, the journal accepts any store's files, and starts a new
    // journal if there are none.
    std::optional<StoreUuid> store = std::nullopt;
    // A takeover gives a log at least this epoch.
    std::uint64_t epoch_min = 1;
    // Size of each preallocated file; a multiple of 4 KiB, 1 MiB .. 1 GiB. The first file after a
    // start is smaller, so that starting is quick. If this is less than 4 MiB, an entry can have at
    // most a quarter of it.
    std::uint64_t file_bytes = kFileBytes.initial;
    // A batch takes at most this many bytes of entries, but at least one entry.
    std::size_t batch_bytes_max = kBatchBytesMax.initial;
    // A batch begins at least this long after the previous one began, unless it is half full already.
    std::chrono::nanoseconds sync_interval = kSyncInterval.initial;
    // The limit on the total size of the files; beyond it, appends fail with kNoSpace. 0 means no limit. Startup may
    // exceed the limit by the one file that it needs.
    std::uint64_t total_bytes_max = kTotalBytesMax.initial;
    // The limit on the total size of queued appends; beyond it, an append fails with kTooLarge. Callers throttle
    // themselves, so they never reach it.
    std::size_t queue_bytes_max = 256ull * 1024 * 1024;
    // Creating a file must leave this much of the file system free, or 1/8 of it if that is less. Startup may use this
    // space.
    std::uint64_t keep_free_bytes = kKeepFreeBytes.initial;
    // The size of a disk reserve, capped at 1/16 of the disk; 0 disables it. When the disk or total_bytes_max is
    // exhausted, the journal uses the reserve to create small files for records that free space.
    std::uint64_t reserve_bytes = 0;
    // See ReserveFile::fit().
    std::uint64_t leave_free_bytes = 0;
    // When the full files exceed this size, the journal calls on_over_limit for each log that pins the oldest file. It
    // does so each time a file fills up. 0 means half of total_bytes_max, or 2 GiB. While the disk has no room for
    // another file, it calls on_over_limit for every log that pins any file. The log's owner should then truncate the
    // log.
    std::uint64_t soft_limit_bytes = 0;
    std::function<void(ContainerId log)> on_over_limit = nullptr;
    // The pause between two rounds of erasure. A round removes all files that exist when it begins, instead of
    // recycling them, and calls on_over_limit for the logs that pin one. 0: only Logs::erase() starts a round.
    std::chrono::nanoseconds erase_every{0};
    // Called when room() grows. All callbacks run on the journal's executor.
    std::function<void()> on_space_freed = nullptr;
    // Called after each attempt to write a batch, before its appends complete.
    std::function<void()> on_written = nullptr;
    // Called once, when a write or sync fails.
    std::function<void(const Error&)> on_failure = nullptr;
};

class Journal : public Logs {
public:
    // Opens or formats the directory, replays every file, drops a torn tail and makes a new file
    // active. The caller holds the lock of the directory (or of the one above).
    // Errors: kCorrupt (the detail names file and offset of the damage), kUnsupported (a newer version
    // wrote the files), kInvalidArgument (options), kNotFound (the files of options.store are gone),
    // kFailedPrecondition (the files are another store's), kIo, kNoSpace.
    static Task<Result<std::unique_ptr<Journal>>> open(Runtime runtime, JournalOptions options);

    // Takes ownership of one log: its epoch rises by one, durably, before this completes. The log lives at most as long
    // as the journal; once it is closed it can be taken over again. Concurrent calls share batches.
    // Errors: kFailedPrecondition (its owner has not closed it), kNoSpace, kIo, kClosed.
    Task<Result<std::unique_ptr<DurableLog>>> take_over(ContainerId log) override = 0;

    // The store's id, which is in the header of each file.
    virtual const StoreUuid& store() const = 0;

    // Writes what is queued, then closes. Calls of logs that are still open end in kClosed.
    Task<void> close() override = 0;

    // Bytes that can be written until total_bytes_max is reached; the largest number if there is no such limit.
    virtual std::uint64_t room() const = 0;
    // The bytes that can be written even if the disk fills up: the room in existing files and the one being created.
    virtual std::uint64_t room_in_hand() const = 0;
    // How much of room_in_hand() may stay unused, because an entry does not fit into the rest of a file.
    virtual std::uint64_t waste_in_hand() const = 0;
    // Additional bytes, in files made from the reserve, for records that free space.
    virtual std::uint64_t reserve_in_hand() const = 0;
    // Why the last attempt to make a file failed; empty when it succeeded.
    virtual std::string lack_of_space() const = 0;
    std::string trouble() const final { return lack_of_space(); }
    // Says so if the journal has waited for one write or sync for longer than kStallAfter; otherwise empty. A disk that
    // is only overloaded completes its batches, however long the queue is.
    static constexpr std::chrono::seconds kStallAfter{5};
    virtual std::string stall() const = 0;

    // Calls JournalOptions::on_over_limit for the logs that are due. The journal does so whenever a file becomes full;
    // a store calls this once its containers are open, because files of an earlier process may be due as well.
    virtual void ask_for_truncation() = 0;

    struct Stats {
        std::uint64_t batches = 0;
        std::uint64_t entries = 0;
        std::uint64_t entry_bytes = 0;  // counts entry bodies only
        std::uint64_t files = 0;
        std::uint64_t retirements = 0;  // the kRetired records made durable
        std::uint64_t recycled = 0;     // files that were used again
        bool direct = false;            // whether direct I/O is in use
        bool full = false;              // the last append failed with kNoSpace
        bool failed = false;            // a write or sync failed: the process must stop
    };
    virtual Stats stats() const = 0;
};

}  // namespace millrace::log
