// SPDX-License-Identifier: Apache-2.0
//
// Reads the events of one segment in order, and retries until its store answers.
// Thread rule: executor-confined, one call at a time for each fetcher.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "client/client_core.h"
#include "client/reader/run_cutter.h"
#include "common/runtime/permits.h"
#include "common/wire/record_filter.h"

namespace millrace::client {

// kInvalidArgument names `option` unless the size is 1 MiB to 1 GiB.
Result<void> check_reader_memory(std::string_view option, std::size_t bytes);
// The read-ahead limit for each segment.
std::size_t read_ahead_share(std::size_t memory_bytes, std::size_t segments);

// The connections that the fetchers of one reader share.
// Lifetime: outlives its fetchers; stop() must have completed before destruction.
class FetchContext {
public:
    // With `connected_before`, even the first read waits out an outage, instead of giving up at the connect timeout.
    explicit FetchContext(ClientCore& client, bool connected_before = false)
        : client_{client},
          pool_{client.runtime, client.locations, client.tokens, client.connections},
          connected_before_{connected_before} {}

    // After a connection has broken, no fetcher reads until `check` has succeeded. Its kFailedPrecondition is final.
    void check_after_outage(std::function<Task<Result<void>>()> check) { check_ = std::move(check); }
    // Retries for the client's retry timeout.
    Task<Result<std::vector<Successor>>> successors(StreamName stream, SegmentId segment);
    // Pauses before the next attempt, or returns the final error.
    Task<Result<void>> back_off(Retry& retry, Error error, std::string doing);
    // Any thread.
    std::uint64_t retries() const { return retries_; }
    // For other questions that stop() is to end.
    SegmentPool& pool() { return pool_; }
    // Ends all calls with kClosed.
    Task<void> stop();

private:
    friend class SegmentFetcher;

    // Lets the fetchers that start together find their stores with one request for each store.
    Task<void> locate(StreamName stream, SegmentId segment);
    Task<Result<void>> pause(std::chrono::nanoseconds duration);
    bool needs_check(std::uint64_t broken) const { return check_ && checked_on_ < broken; }
    Task<Result<void>> run_check(std::uint64_t broken);

    ClientCore& client_;
    SegmentPool pool_;  // not shared, because closing the connection is the only way to cancel a waiting read
    bool connected_before_;
    bool stopping_ = false;
    std::atomic<std::uint64_t> retries_ = 0;
    Signal stop_;
    std::function<Task<Result<void>>()> check_;
    std::uint64_t checked_on_ = 0;  // the number of broken connections before the last check
    Permits checking_{1};
    struct Search {
        std::vector<SegmentId> segments;
        bool is_over = false;
        Signal over;
    };
    std::map<StreamName, std::shared_ptr<Search>> searches_;  // those that still take segments
};

class SegmentFetcher {
public:
    struct Fetched {
        std::vector<Bytes> runs{};         // whole events, starting at the previous position()
        std::optional<Error> truncated{};  // events were lost, and position() has skipped them
        bool ended = false;                // the segment is sealed and fully read, or entirely truncated
        bool passes_gap = false;           // position() lies behind the last event, and nothing is lost
        std::string deletion_note{};       // the store's, with `truncated`

        // Makes a gap of a truncation whose records were gone before the reader began.
        void excuse(const std::vector<std::int64_t>& partition_starts);
    };

    // With a `filter`, the store may send gaps in place of records.
    SegmentFetcher(FetchContext& context, StreamName stream, SegmentId segment, std::int64_t offset, std::int64_t until,
                   std::optional<wire::RecordFilter> filter = {});

    // Makes one attempt, which may yield nothing. At the tail it waits for the next event, however long that takes.
    // Every error is final. REQUIRES: !at_until().
    Task<Result<Fetched>> fetch(std::size_t bytes_max);

    // The end of the last whole event.
    std::int64_t position() const { return offset_ - static_cast<std::int64_t>(cutter_.pending_bytes()); }
    // Includes the part of an incomplete event.
    std::int64_t received() const { return offset_; }
    std::int64_t until() const { return until_; }
    bool at_until() const { return !damage_ && offset_ >= until_; }

private:
    // Null inside an event, whose bytes could look like a gap.
    const wire::RecordFilter* filter_now() const {
        return filter_ && cutter_.pending_bytes() == 0 ? &*filter_ : nullptr;
    }
    Task<Result<Fetched>> retry_after(Error error, std::string doing);
    Task<Result<Fetched>> retry_after_loss(std::string where, std::string message);
    // Waiting for events does not count as retrying.
    void waited_since(MonotonicTime asked);
    Task<Result<Fetched>> take_reply(wire::Message reply);
    Fetched take_data(Bytes data, bool ended);
    Result<Fetched> take_sparse(const Bytes& data);
    Task<Result<Fetched>> segment_missing();

    FetchContext& context_;
    const StreamName stream_;
    const SegmentId segment_;
    const std::string name_;
    std::int64_t offset_;  // the offset of the next byte to request
    const std::int64_t until_;
    const std::optional<wire::RecordFilter> filter_;
    bool is_located_ = false;
    bool is_in_large_event_ = false;  // the last reply has completed no event
    RunCutter cutter_;
    Retry retry_;
    std::optional<Error> damage_;  // a corruption error, reported after the events that precede it
    int damaged_reads_ = 0;
    wire::ReadForm form_ = wire::ReadForm::kRecords;
    std::int64_t refused_at_ = -1;  // the store has called this offset truncated, but may serve a sparse read
    bool store_was_away_ = false;   // the store was unreachable, so it may have been restored from a backup
    std::uint64_t broken_;          // the number of broken connections at the last read
};

}  // namespace millrace::client
