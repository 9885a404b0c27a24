// SPDX-License-Identifier: Apache-2.0
//
// Fetches the segments that one range reads, and looks up their successors when they end. For a range that cares about
// time, it also asks for their lengths, in numbered rounds.
// Thread rule: any thread, except stop(). Lifetime: stop() must have completed before destruction.
#pragma once

#include <atomic>
#include <deque>
#include <variant>

#include "client/keyed/event_time.h"
#include "client/keyed/link.h"
#include "client/reader/segment_fetcher.h"

namespace millrace::client::keyed {

// Of all ranges of a worker.
struct ReadCounts {
    std::atomic<std::uint64_t> segments = 0;
    std::atomic<std::uint64_t> buffered_bytes = 0;
    std::atomic<std::uint64_t> retries = 0;
};

// One segment, from its first read until its successors take its place.
struct RangeLane : std::enable_shared_from_this<RangeLane> {
    // Whole events.
    struct Run {
        Bytes bytes;
        std::uint64_t round = 0;  // the last one that had begun when they arrived
    };
    struct Gap {
        std::optional<Error> loss;
        std::int64_t resume_at = 0;
    };
    struct End {
        std::vector<SegmentRange> successors;
    };
    struct Until {};  // the group's end
    // An error is final.
    using Item = std::variant<Run, Gap, End, Until, Error>;
    // All events that were written before the round began lie before `length`. Times are ms since 1970.
    struct Mark {
        std::uint64_t round = 0;
        std::int64_t wall = 0;  // when the round began; 0 if that is unknown
        std::int64_t length = -1;
        std::int64_t written = INT64_MAX;  // when the segment reached this length
    };

    // These never change.
    StreamName stream;
    SegmentId segment;
    SegmentPlace start;
    std::int64_t until = INT64_MAX;
    std::size_t input = 0;
    int sharers = 1;  // the ranges that read it
    std::vector<std::int64_t> partition_starts{};
    std::optional<wire::RecordFilter> filter{};

    // The reader's side.
    SegmentPlace* place = nullptr;   // after the events that were taken
    std::int64_t bound = INT64_MAX;  // lower during a meeting
    std::deque<Item> items{};
    std::size_t taken_bytes = 0;  // of the first item
    std::int64_t decoded = 0;     // the offset at which the rest of the items begins
    std::uint64_t batch = 0;      // the last one with an event of it
    std::map<std::int64_t, std::uint32_t> skipped{};
    bool is_queued = false;
    bool is_final = false;  // it has ended, and has no successors
    bool is_done = false;   // likewise, or it has reached the group's end

    // The reader's side, if it cares about time.
    Lookahead ahead{};
    std::vector<Mark> marks{};  // those that `place` has not reached
    Mark passed{};              // the last one that it has
    std::uint64_t turn = 0;     // when the merge last took an event of it
    bool is_replaced = false;   // a successor has begun, so its length says nothing about its keys

    // Guarded by the feed's mutex.
    std::size_t buffered_bytes = 0;
    bool is_full = false;

    // Executor-confined.
    Signal room{};
    std::int64_t received = 0;
    std::int64_t received_before = -1;  // at the last round
    Mark measured{};
};

class RangeFeed : public std::enable_shared_from_this<RangeFeed> {
public:
    struct Arrivals {
        std::vector<std::pair<std::shared_ptr<RangeLane>, RangeLane::Item>> items;
        std::vector<std::pair<std::shared_ptr<RangeLane>, RangeLane::Mark>> marks;
        std::optional<RangeLane::Mark> latest;  // has only the round and its wall time
    };

    // `counts` outlives stop().
    RangeFeed(ClientCore& client, std::shared_ptr<Doorbell> doorbell, std::shared_ptr<RangeStatus> status,
              ReadCounts& counts, std::size_t memory_bytes)
        : client_{client},
          doorbell_{std::move(doorbell)},
          status_{std::move(status)},
          counts_{counts},
          memory_bytes_{memory_bytes} {}

    void start(std::vector<std::shared_ptr<RangeLane>> lanes);
    // From now on, each input has a round at least once in each period.
    void measure(std::shared_ptr<Link> link, std::vector<StreamName> inputs, std::chrono::milliseconds period);
    // The number of the last round that has begun.
    std::uint64_t round() const { return round_; }
    // Makes sure that each input soon has a later round than this one.
    void want_round_after(std::uint64_t round);
    Arrivals take_arrivals();
    // Makes room for further reads.
    void release(RangeLane& lane, std::size_t bytes);
    Task<void> stop();

private:
    Task<void> run(std::shared_ptr<RangeLane> lane);
    // Returns false if it has stopped before the segment's end.
    Task<Result<bool>> fetch_all(std::shared_ptr<RangeLane> lane);
    Task<Result<RangeLane::End>> find_successors(std::shared_ptr<RangeLane> lane);
    Task<void> keep_measuring(std::shared_ptr<Link> link, std::size_t input, StreamName stream,
                              std::chrono::milliseconds period);
    // Returns whether the stores have answered.
    Task<bool> measure_once(std::size_t input, StreamName stream, RangeLane::Mark begun);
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
    Signal round_wanted_;
    Gate gate_;

    std::atomic<std::uint64_t> round_ = 0;
    std::atomic<std::uint64_t> wanted_round_ = 1;
    Mutex mutex_;
    Arrivals arrivals_ MR_GUARDED_BY(mutex_);
    std::size_t buffered_bytes_ MR_GUARDED_BY(mutex_) = 0;
};

}  // namespace millrace::client::keyed
