// SPDX-License-Identifier: Apache-2.0
//
// Fetches the segments that one range reads, and looks up their successors when they end.
// Thread rule: any thread, except stop(). Lifetime: stop() must have completed before destruction.
#pragma once

#include <atomic>
#include <deque>
#include <variant>

#include "client/keyed/doorbell.h"
#include "client/keyed/range_status.h"
#include "client/reader/segment_fetcher.h"

namespace millrace::client::keyed {

// Of all ranges of a worker.
struct ReadCounts {
    std::atomic<std::uint64_t> segments = 0;
    std::atomic<std::uint64_t> buffered_bytes = 0;
    std::atomic<std::uint64_t> retries = 0;
};

// One segment, from its first read until its successors take its place.
struct RangeLane {
    struct Gap {
        std::optional<Error> loss;
        std::int64_t resume_at = 0;
    };
    struct End {
        std::vector<SegmentRange> successors;
    };
    struct Until {};  // the group's end
    // Whole events, or what follows them. An error is final.
    using Item = std::variant<Bytes, Gap, End, Until, Error>;

    // These never change.
    StreamName stream;
    SegmentId segment;
    SegmentPlace start;
    std::int64_t until = INT64_MAX;
    std::size_t input = 0;
    int sharers = 1;  // the ranges that read it
    std::vector<std::int64_t> partition_starts{};

    // The reader's side.
    SegmentPlace* place = nullptr;   // after the events that were taken
    std::int64_t bound = INT64_MAX;  // lower during a meeting
    std::deque<Item> items{};
    std::size_t taken_bytes = 0;  // of the first item
    std::uint64_t batch = 0;      // the last one with an event of it
    std::map<std::int64_t, std::uint32_t> skipped{};
    bool is_queued = false;
    bool is_final = false;  // it has ended, and has no successors

    // Guarded by the feed's mutex.
    std::size_t buffered_bytes = 0;
    bool is_full = false;

    Signal room{};  // executor-confined
};

class RangeFeed : public std::enable_shared_from_this<RangeFeed> {
public:
    using Arrivals = std::vector<std::pair<std::shared_ptr<RangeLane>, RangeLane::Item>>;

    // `counts` outlives stop().
    RangeFeed(ClientCore& client, std::shared_ptr<Doorbell> doorbell, std::shared_ptr<RangeStatus> status,
              ReadCounts& counts, std::size_t memory_bytes)
        : client_{client},
          doorbell_{std::move(doorbell)},
          status_{std::move(status)},
          counts_{counts},
          memory_bytes_{memory_bytes} {}

    void start(std::vector<std::shared_ptr<RangeLane>> lanes);
    Arrivals take_arrivals();
    // Makes room for further reads.
    void release(const std::shared_ptr<RangeLane>& lane, std::size_t bytes);
    Task<void> stop();

private:
    Task<void> run(std::shared_ptr<RangeLane> lane);
    // Returns false if it has stopped before the segment's end.
    Task<Result<bool>> fetch_all(std::shared_ptr<RangeLane> lane);
    Task<Result<RangeLane::End>> find_successors(std::shared_ptr<RangeLane> lane);
    bool has_room(RangeLane& lane, std::size_t bytes_max);
    void push(const std::shared_ptr<RangeLane>& lane, RangeLane::Item item);

    ClientCore& client_;
    const std::shared_ptr<Doorbell> doorbell_;
    const std::shared_ptr<RangeStatus> status_;
    ReadCounts& counts_;
    const std::size_t memory_bytes_;

    FetchContext context_{client_, /*connected_before=*/true};
    std::map<std::pair<std::size_t, SegmentId>, RangeLane*> running_;  // by input and segment
    std::uint64_t counted_retries_ = 0;
    Permits lookups_{16};
    Gate gate_;

    Mutex mutex_;
    Arrivals arrivals_ MR_GUARDED_BY(mutex_);
    std::size_t buffered_bytes_ MR_GUARDED_BY(mutex_) = 0;
};

}  // namespace millrace::client::keyed
