// SPDX-License-Identifier: Apache-2.0
//
// Gives the events of one range's segments in batches, and keeps its position. It knows no keys of events: a segment
// begins when the older ones with its keys have ended (docs/internals/decisions/workers.md#positions).
// Thread rule: one thread at a time; stop() on the executor. Lifetime: stop() must have completed before destruction.
#pragma once

#include "client/keyed/link.h"
#include "client/keyed/range_feed.h"

namespace millrace::client::keyed {

class RangeReader {
public:
    RangeReader(ClientCore& client, SharedRecord record, const Grant& grant, std::shared_ptr<RangeFeed> feed);

    // Adopts the skips, the bounds of a meeting, and the segments that the range may begin.
    void follow(const Orders& orders);

    // REQUIRES: all events of the last batch are handled.
    void begin_batch();
    // Fills in the next event, which must be empty, and returns its lane. Returns null at the end of the batch.
    const RangeLane* take(Event& event);
    // Whether the batch has ended because nothing else can be read now.
    bool is_drained() const { return queue_.empty(); }
    // The reason why the batch has ended, if it is an error. A kTruncated comes once, and any other again and again.
    std::optional<Error> take_error() { return std::exchange(error_, std::nullopt); }

    // These say once whether the position has moved without an event, and whether it has left a segment.
    bool take_move() { return std::exchange(has_moved_, false); }
    bool take_turn() { return std::exchange(has_turned_, false); }
    bool is_at_end() const { return is_at_end_; }
    // Whether other ranges may wait for this one to commit the end of a segment.
    bool is_awaited() const { return is_awaited_; }
    bool is_pruned(const RangeLane& lane) const { return inputs_[lane.input].is_pruned; }
    // The position after the events that were taken.
    proto::PlacesByStream position() const;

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
    };

    void start_lanes();
    std::shared_ptr<RangeLane> new_lane(std::size_t index, SegmentId segment, std::int64_t until);
    void restrict(RangeLane& lane) const;
    void enqueue(const std::shared_ptr<RangeLane>& lane);
    enum class Step : std::uint8_t { kGoesOn, kLaneWaits, kBatchEnds };
    Step pass_other_item(RangeLane& lane);
    void end_lane(RangeLane& lane, const RangeLane::End& end);

    Clock& clock_;
    const std::string id_;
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
};

}  // namespace millrace::client::keyed
