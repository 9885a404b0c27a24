// SPDX-License-Identifier: Apache-2.0
//
// Reads committed bytes: from the cache, from long-term storage or the log, or by waiting at the end of a segment.
// Container offers most of the calls, and describes those.
// Thread rule: the container's executor. Lifetime: `gate` is closed before destruction.
#pragma once

#include <chrono>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "common/runtime/clock.h"
#include "common/runtime/gate.h"
#include "segmentstore/container/extent_loader.h"
#include "segmentstore/container/outcomes.h"
#include "segmentstore/container/settlement.h"
#include "segmentstore/log/durable_log.h"
#include "segmentstore/state/container_metrics.h"
#include "segmentstore/state/segment_table.h"

namespace millrace::container {

class ReadAhead;

class Reader {
public:
    // How long a read retries while the log is unreachable.
    static constexpr std::chrono::seconds kMaxWait{2};
    // While readers wait at the end of a segment, a replaceable owner checks its ownership at this interval.
    static constexpr std::chrono::seconds kProofEvery{2};

    // The sources from which a container reads. They must all live until the gate is closed.
    struct Sources {
        Clock& clock;
        log::DurableLog& log;
        DataCache& cache;
        storage::ObjectStorage* storage;
        const SegmentTable& table;
    };
    Reader(Executor executor, ContainerId container, const Sources& sources, Settlement& settlement,
           ContainerMetrics& metrics, Gate& gate);
    ~Reader();

    ReadCursor open(std::string_view name, std::int64_t offset) const;
    static ReadCursor at(std::shared_ptr<Segment> segment, std::int64_t offset);
    // The outcome of a read inside an accepted loss.
    static ReadOutcome lost(std::int64_t resumes_at);
    ReadOutcome read_now(ReadCursor& cursor, std::size_t length);
    void read_on(const ReadCursor& cursor, std::size_t length, ReadOutcome& outcome);
    void wait_readable(ReadCursor& cursor, WaitingReader& reader);
    Task<void> wait_readable(ReadCursor& cursor, ReadWait& wait);
    Task<ReadOutcome> read_back(ReadCursor& cursor, std::size_t length);
    // Like read_back(), but does not retry if the log is unreachable: it returns kFailed with kUnavailable and sets
    // `log_unavailable`.
    Task<ReadOutcome> read_back_once(ReadCursor& cursor, std::size_t length, bool& log_unavailable);
    Task<ReadOutcome> read(std::string name, std::int64_t offset, std::size_t length, ReadWait& wait);

    // These replay long-term storage without a coroutine or a buffer for each read; see ReadAhead.
    // Call this after read_now() has answered kNotCached. kNotYet means that `reader` now waits for a load, and
    // kNotCached that read_back() is needed.
    ReadOutcome replay_now(const ReadCursor& cursor, std::size_t length, WaitingReader& reader);
    // Its steps. Returns bytes that were read ahead, as a slice of their extent. REQUIRES: the same as replay_now().
    Bytes find_loaded(const ReadCursor& cursor, std::size_t length) const;
    // Notes that a reader has gone on from the cursor to `to`, which may be the same, and reads `length` bytes at a
    // time. Set `was_loaded` if find_loaded() gave the bytes between.
    void advance(const ReadCursor& cursor, std::int64_t to, std::size_t length, bool was_loaded = false);
    // Wakes `reader` when the bytes up to `lacking` are loaded, or cannot be. Returns false if read_back() is needed.
    // With `takes_turns`, the load may wait until other segments of the stream have been read.
    // REQUIRES: advance() has just named the cursor's offset, and `reader` is not waiting.
    bool wait_loaded(const ReadCursor& cursor, std::int64_t lacking, bool takes_turns, WaitingReader& reader);

    // Stops the periodic ownership checks and the read-ahead when the container ends.
    void stop();
    // From now on every read answers kStopped.
    void close() { closed_ = true; }

private:
    struct Reply;

    ReadOutcome no_segment() const;
    // Shortens a read so that it ends before the next accepted loss.
    std::size_t before_loss(const ReadCursor& cursor, std::size_t length) const;
    // The outcome if the reader has closed or the bytes were deleted or truncated. Empty if the cursor is still valid.
    std::optional<ReadOutcome> overtaken(const ReadCursor& cursor) const;
    // Extends the reply from whichever source holds its next byte.
    Task<Result<void>> load_next(const Segment& segment, Reply& reply, bool& log_unavailable);
    // Loads the byte at `offset`, which lies in `extent`. Follows pages, and sets `extent` to the one that it returns.
    // Errors: kNotFound (the byte has moved), kCorrupt (it is lost), those of the storage.
    Task<Result<Bytes>> load_tiered(const Segment& holder, std::int64_t offset, TieredExtent& extent);
    Task<Result<Bytes>> load_entry(log::Index index);
    void prove_while_read(const std::shared_ptr<Segment>& segment);
    void prove_for_readers();

    const Executor executor_;
    const ContainerId container_;
    const Sources sources_;
    Settlement& settlement_;
    ContainerMetrics& metrics_;
    Gate& gate_;
    ExtentLoader extent_loader_;
    const std::unique_ptr<ReadAhead> read_ahead_;
    std::optional<Clock::TimerId> proof_timer_;
    std::vector<std::shared_ptr<Segment>> read_at_tail_;  // segments that may have a waiting tail read
    bool closed_ = false;
};

}  // namespace millrace::container
