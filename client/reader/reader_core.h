// SPDX-License-Identifier: Apache-2.0
//
// The executor's side of an event reader. It runs one fetcher for each segment being read, which asks for the next
// bytes as soon as there is room for them.
// Thread rule: executor-confined, except handover(), stats() and start_position().
// Lifetime: stop() must have completed before destruction.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>

#include "client/client_core.h"
#include "client/reader/handover.h"
#include "client/reader/segment_fetcher.h"
#include "client/reader/segment_graph.h"
#include "client/segment/retry.h"
#include "common/runtime/gate.h"
#include "common/runtime/signal.h"
#include "millrace/event_reader.h"

namespace millrace::client {

// A batch reader's positions name only its segment.
enum class ReadKeys : std::uint8_t { kAll, kNamed };

class ReaderCore : public std::enable_shared_from_this<ReaderCore> {
public:
    // Errors: kInvalidArgument, kFailedPrecondition, kNotFound, kUnavailable.
    static Task<Result<std::shared_ptr<ReaderCore>>> open(ClientCore& client, StreamName stream, ReaderOptions options,
                                                          ReadKeys keys = ReadKeys::kAll,
                                                          std::optional<wire::RecordFilter> filter = {});

    ReaderCore(ClientCore& client, StreamName stream, ReaderOptions options, Position start);
    ~ReaderCore();

    Handover& handover() { return handover_; }
    ReaderStats stats() { return {segments_, handover_.buffered_bytes(), context_.retries()}; }
    const Position& start_position() const { return start_; }

    // Wakes the fetchers that are waiting for buffer space.
    void resume() { room_.notify_all(); }
    // Completes when something is handed over, or at `when`.
    Task<void> wait_arrived(MonotonicTime when) { co_await arrived_.wait_until(client_.runtime.clock, when); }
    Task<void> stop();

private:
    Task<Result<void>> begin();
    void begin_fetching(SegmentId segment, std::int64_t offset);
    Task<void> fetch(SegmentId segment, std::int64_t offset);
    Task<void> segment_ended(SegmentId segment, bool at_until);
    // Whether the segment lies before `until`, wholly or in part.
    Task<Result<bool>> is_wanted(SegmentId segment);
    // Moves the position into the stream's current history, unless the reader has got events that this lacks.
    Task<Result<void>> follow_history();
    // Fails the reader permanently.
    void fail(Error error);
    std::size_t read_ahead_bytes() const;

    ClientCore& client_;
    const StreamName stream_;
    const ReaderOptions options_;
    const Position start_;
    Position fetched_ = start_;  // behind all bytes that the stores have sent
    Handover handover_;
    FetchContext context_;
    std::optional<wire::RecordFilter> filter_;
    std::optional<SegmentGraph> graph_;
    std::map<SegmentId, bool> wanted_;         // caches the results of is_wanted()
    std::atomic<std::uint64_t> segments_ = 0;  // that have a fetcher
    Signal room_;
    Signal arrived_;
    Gate gate_;
};

}  // namespace millrace::client
