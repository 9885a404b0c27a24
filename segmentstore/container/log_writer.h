// SPDX-License-Identifier: Apache-2.0
//
// Packs operations into log entries and keeps several entries in flight. The writer closes an entry when the log is
// idle (for latency) or when the entry is full (for throughput). While the disk is full, it retries the queued entries
// in order. Any other failure is permanent.
// Thread rule: the container's executor. Lifetime: close() must have completed before destruction.
#pragma once

#include <chrono>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/fifo.h"
#include "common/base/result.h"
#include "common/runtime/clock.h"
#include "common/runtime/gate.h"
#include "common/runtime/signal.h"
#include "segmentstore/log/durable_log.h"
#include "segmentstore/state/appended_piece.h"
#include "segmentstore/state/entry.h"

namespace millrace::container {

class LogWriter {
public:
    static constexpr std::size_t kMaxInFlight = 4;
    // Entries that are not full are sent only while fewer than this are in flight: one being
    // written, one queued behind it. More would only make more, smaller entries.
    static constexpr std::size_t kMaxSmallInFlight = 2;
    static constexpr std::chrono::milliseconds kFullRetry{200};
    // Longer than a round trip to a client in the same region.
    static constexpr std::chrono::milliseconds kHoldBack{2};
    // After this many consecutive entries that end inside an operation, the next operation starts a new entry. A
    // tiering window can end only at an entry boundary between operations, so even a busy log needs some.
    static constexpr std::size_t kMaxCutEntries = 4;

    // Called from the writer's coroutines, never inside add().
    struct Events {
        // All operations up to this LSN are durable. `boundary` is the newest entry so far that starts between two
        // operations.
        std::function<void(Lsn, std::optional<LogPosition> boundary)> committed;
        std::function<void(bool)> full;     // the disk became full, or has room again
        std::function<void(Error)> failed;  // called at most once; nothing commits afterwards
        // Whether the log has refused an append and the answer may still be on its way. Another entry sent now could
        // overtake the refused one. May be empty: then the log itself prevents that.
        std::function<bool()> refusing;
        bool compresses = false;  // whether the entries should be compressed
    };

    LogWriter(Executor executor, Clock& clock, log::DurableLog& log, Events events);
    ~LogWriter();

    void start();
    // Commits what was added, unless the log fails or is full; then stops.
    Task<void> close();

    // The writer copies all data, so that no receive buffer waits for the disk. Small pieces merge in a common chunk.
    // A piece of this size or more gets blocks of its own, which the cache keeps afterwards.
    static constexpr std::size_t kOwnBlocksFrom = 32 * 1024;

    // Encodes and queues one operation, and returns its size in the log. Appends its future log locations to `parts`,
    // and the copy of its data to `held`.
    // After a joined append, the caller must add the next operation without suspending.
    // REQUIRES: LSNs rise; `parts` is empty; not stopped(); the limits of encode_operation().
    std::size_t add(Lsn lsn, const Operation& operation, std::span<const Bytes> data, std::vector<OperationPart>& parts,
                    Fifo<AppendedPiece>& held);

    // Lets the operation that was just added wait for another one, for up to kHoldBack, so that both share a sync.
    void hold_back();

    // Reports no commits until resume_reports(), or for `at_most`. The log goes on taking entries. Returns the first
    // entry that is not committed. REQUIRES: !defers_reports().
    log::Index defer_reports(std::chrono::nanoseconds at_most);
    void resume_reports();
    bool defers_reports() const { return report_timer_.has_value(); }

    bool full() const { return full_; }
    bool stopped() const { return failed_; }

private:
    static constexpr std::size_t kChunkBytes = 64 * 1024;
    // For less data than this, computing a checksum twice is as fast as combining checksums.
    static constexpr std::size_t kCombinedFrom = 4 * 1024;

    enum class State : std::uint8_t { kOpen, kReady, kSending, kDone };
    struct Entry {
        log::Index index;
        State state = State::kOpen;
        std::vector<Bytes> pieces;
        std::size_t bytes = 0;
        std::uint32_t crc = 0;   // the checksum of these bytes
        Lsn last_lsn;            // the last operation that ends in this entry; Lsn{} if there is none
        bool cut = false;        // the last operation continues in the next entry
        std::size_t urgent = 0;  // the operations that end here and are not held back
    };

    // The part of one piece of data that lies in one entry.
    struct Slice {
        std::uint32_t bytes = 0;
        std::uint32_t crc = 0;
    };

    // Fills pieces_ and slices_ for the data that will follow head_. Returns `crc`, continued over that data.
    std::uint32_t cut_and_checksum(std::span<const Bytes> data, std::uint32_t crc);
    // Returns the entry being filled. A new entry starts with `continuing_bytes` of the current operation.
    Entry& open_entry(std::size_t continuing_bytes);
    // Copies `bytes` into the chunk. Appends the copy to `held` unless that is null.
    void copy_in(Entry& entry, ByteView bytes, Fifo<AppendedPiece>* held);
    void close_run(Entry& entry);
    void close_entry(Entry& entry);
    Entry* next_to_send();
    void wake();
    void stop_holding();
    Task<void> send_loop();
    void completed(Entry& entry, Result<log::Index> result);
    void report();
    void enter_full();
    void fail(Error error);

    const Executor executor_;
    Clock& clock_;
    log::DurableLog& log_;
    const Events events_;

    std::deque<Entry> entries_;  // not committed; only the last may be open
    log::Index next_index_;
    Lsn last_committed_;
    Lsn last_reported_;
    std::optional<LogPosition> boundary_;  // not reported yet
    std::optional<Clock::TimerId> report_timer_;
    bool first_of_epoch_ = true;
    std::size_t cut_entries_ = 0;  // consecutive entries that ended inside an operation
    bool joining_ = false;         // the last operation was a joined append
    std::size_t sending_ = 0;

    // These belong to the operation that add() works on. They are members so that they keep their memory.
    ByteBuffer head_;
    std::vector<AppendedPiece> pieces_;  // those without a block still point to the caller's memory
    std::vector<Slice> slices_;

    std::shared_ptr<std::byte[]> chunk_;
    std::size_t chunk_used_ = kChunkBytes;
    std::size_t run_begin_ = 0;  // the range of chunk_ not yet added to the open entry
    std::size_t run_end_ = 0;

    bool full_ = false;
    bool retry_due_ = false;
    std::optional<Clock::TimerId> retry_timer_;
    std::optional<Clock::TimerId> hold_timer_;  // while it is set, an open entry without urgent operations waits
    bool failed_ = false;
    bool woken_ = false;
    Signal work_;
    Signal progress_;
    Gate gate_;
};

}  // namespace millrace::container
