// SPDX-License-Identifier: Apache-2.0
//
// Gives the events of one range's segments in batches, and keeps its position. It knows no keys of events: a segment
// begins when the older ones with its keys have ended (docs/internals/decisions/workers.md#positions). The segments
// take turns, or range_merge.cc merges them by time. Thread rule: one thread at a time; stop() on the executor.
// Lifetime: stop() must have completed before destruction.
#pragma once

#include "client/keyed/link.h"
#include "client/keyed/range_feed.h"
#include "client/keyed/routing.h"
#include "millrace/keyed_state.h"

namespace millrace::client::keyed {

class RangeReader {
public:
    // Returns the event's time, or kNoTime.
    using TimeOf = std::function<std::int64_t(const RangeLane&, const Event&)>;

    RangeReader(ClientCore& client, const StateOptions& options, std::shared_ptr<Link> link, SharedRecord record,
                const Grant& grant, std::shared_ptr<RangeFeed> feed, TimeOf time_of);

    // Whether the events come in the order of their times, and whether the reader has a clock.
    bool merges() const { return merges_; }
    bool has_clock() const { return merges_ || has_timers_; }

    // Adopts the skips, the bounds of a meeting, and the segments that the range may begin.
    void follow(const Orders& orders);

    // REQUIRES: all events of the last batch are handled.
    void begin_batch(std::int64_t wall);
    // Fills in the next event, which must be empty, and returns its lane. Returns null at the end of the batch.
    // Only a merge sets `time`.
    const RangeLane* take(Event& event, std::int64_t& time) {
        return merges_ ? take_earliest(event, time) : take_any(event);
    }
    // Whether the batch has ended because nothing else can be read now.
    bool is_drained() const { return queue_.empty() && !may_merge_more_; }
    // The reason why the batch has ended, if it is an error. A kTruncated comes once, and any other again and again.
    std::optional<Error> take_error() { return std::exchange(error_, std::nullopt); }

    // These say once whether the position has moved without an event, and whether it has left a segment.
    bool take_move() { return std::exchange(has_moved_, false); }
    bool take_turn() { return std::exchange(has_turned_, false); }
    // With timers, its clock has also reached the moment at which it found that.
    bool is_at_end() const { return is_at_end_ && (!has_timers_ || latest_.round > end_round_); }
    // Whether other ranges may wait for this one to commit the end of a segment.
    bool is_awaited() const { return is_awaited_; }
    bool is_pruned(const RangeLane& lane) const { return inputs_[lane.input].is_pruned; }
    // The position after the events that were taken.
    proto::PlacesByStream position() const;

    // All in ms since 1970, or 0.
    struct Time {
        std::int64_t wall = 0;       // all events that were written before it are handled
        std::int64_t clock = 0;      // the same, less the inputs' delay; it can go back
        std::int64_t merged = 0;     // the time of the last event
        std::int64_t import_ms = 0;  // as in RangeTimers
    };
    Time progress() const;
    // Advances that time. REQUIRES: all events that were taken are handled.
    void pass_marks();

    Task<void> stop() { return feed_->stop(); }

private:
    struct Input {
        StreamName stream;
        KeyRange read;  // the keys whose segments the range reads
        bool is_pruned = false;
        SegmentPlaces places;
        SegmentPlaces until;  // empty without an end
        std::vector<std::int64_t> partition_starts;
        SegmentPlaces highest{};  // during a meeting
        std::set<SegmentId> open{};
        std::map<SegmentId, std::shared_ptr<RangeLane>> lanes{};
        std::optional<InputDelay> delay{};  // only timers need it
    };
    struct Head {
        std::int64_t time = 0;
        std::uint64_t turn = 0;
        std::size_t input = 0;
        SegmentId segment;
        RangeLane* lane = nullptr;

        auto operator<=>(const Head&) const = default;
    };

    void start_lanes();
    std::shared_ptr<RangeLane> new_lane(std::size_t index, SegmentId segment, std::int64_t until);
    void restrict(RangeLane& lane) const;
    void enqueue(const std::shared_ptr<RangeLane>& lane);
    enum class Step : std::uint8_t { kGoesOn, kLaneWaits, kBatchEnds };
    Step pass_other_item(RangeLane& lane, bool ignores_bound);
    void end_lane(RangeLane& lane, const RangeLane::End& end);
    // Returns whether events come next.
    static bool pass_gaps(RangeLane& lane);
    // Passes what lies before `offset` and is no event of this range, but stops at a meeting's bound.
    void move_to(RangeLane& lane, std::int64_t offset);
    // Decodes the next event of the items, and returns its bytes for consume().
    static std::size_t peek(const RangeLane& lane, Event& event);
    void consume(RangeLane& lane, std::size_t bytes, const Event& event);
    static bool is_skipped(const RangeLane& lane, const Event& event);
    const RangeLane* take_any(Event& event);

    void fill(RangeLane& lane);
    std::uint64_t proven_round(const RangeLane& lane) const;
    void offer(RangeLane& lane);
    bool must_go_on() const;
    bool find_heads();
    const RangeLane* take_earliest(Event& event, std::int64_t& time);
    static void add_mark(RangeLane& lane, const RangeLane::Mark& mark);

    Clock& clock_;
    const std::string id_;
    const KeyRange keys_;
    const Routing routing_;
    const bool has_stored_keys_;
    const bool has_timers_;  // or an expiry
    const bool merges_;
    const TimeOf time_of_;
    const std::shared_ptr<RangeStatus> status_;
    const std::shared_ptr<RangeFeed> feed_;
    SharedRecord record_;
    std::vector<Input> inputs_;
    std::deque<std::shared_ptr<RangeLane>> queue_;  // the lanes that may have something to take
    std::uint64_t batch_ = 1;
    bool is_meeting_ = false;
    bool must_start_lanes_ = true;
    bool has_moved_ = false;
    bool has_turned_ = false;
    bool is_at_end_ = false;
    bool is_awaited_ = false;
    std::optional<MonotonicTime> blocked_since_;
    std::optional<Error> error_;

    std::size_t live_lanes_ = 0;  // those that are not done
    std::vector<Head> heads_;     // a heap with the earliest on top
    std::uint64_t proven_ = 0;    // the least proven_round()
    std::uint64_t turns_ = 0;
    bool has_heads_ = false;
    bool may_merge_more_ = false;
    std::int64_t batch_wall_ = 0;
    std::int64_t merged_ms_ = 0;
    std::int64_t read_wall_ = 0;
    RangeLane::Mark latest_;
    std::uint64_t end_round_ = 0;  // the last round before the inputs had ended
};

}  // namespace millrace::client::keyed
