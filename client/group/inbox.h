// SPDX-License-Identifier: Apache-2.0
//
// The hand-off point between a group reader's executor side and the application's thread. Events travel one way, and
// the application's progress travels back. An event is "returned" when poll() hands it out, and "finished" after
// settle(). Thread rule: see the two sections of Inbox.
#pragma once

#include <deque>
#include <functional>
#include <memory>

#include "client/bridge/ready.h"
#include "client/group/leases.h"
#include "common/base/mutex.h"
#include "common/runtime/signal.h"
#include "millrace/reader_group.h"

namespace millrace::client::group {

// One segment, from its acquisition until the reader gives it up.
struct Lane {
    enum class Phase : std::uint8_t { kReading, kReleasing, kDrained, kDropped };

    Lane(Segment segment_in, const StreamName* stream_in, KeyRange range_in, std::int64_t offset)
        : segment{std::move(segment_in)}, stream{stream_in}, range{range_in}, returned{offset}, finished{offset} {}

    const Segment segment;
    const StreamName* const stream;  // outlives the lane, for GroupReader::Next
    const KeyRange range;

    // Guarded by the inbox's mutex.
    Phase phase = Phase::kReading;
    std::int64_t returned;
    std::int64_t finished;
    std::size_t buffered_bytes = 0;
    std::int64_t event_end = 0;  // of the last returned event; only gaps lie between it and `returned`
    std::map<std::int64_t, std::uint32_t> skipped;  // see skipped_in()
    bool full = false;
    bool is_announced = false;  // the application has heard that it has the segment, and not yet that it leaves

    // Executor-confined.
    Signal room;
    Complete completion;  // set before the lane can drain
};

// The application's progress, as far as the group may rely on it.
struct Progress {
    Offsets finished;
    std::vector<Segment> released;
    std::vector<Complete> completed;
    // The offsets at the announced checkpoint; set once the application has confirmed it.
    std::optional<Offsets> at_checkpoint;
};

class Inbox {
public:
    struct Gap {
        std::optional<Error> error;  // empty if nothing is lost
        std::int64_t resume_at = 0;
    };
    struct End {};
    // Whole events, a truncation, the segment's end, or a final error.
    using Item = std::variant<Bytes, Gap, End, Error>;

    // The inbox posts `progressed` to the executor when progress() has changed.
    Inbox(Executor executor, const GroupReaderOptions& options, std::function<void()> progressed)
        : executor_{std::move(executor)},
          announces_{options.on_assigned || options.on_revoked},
          by_hand_{options.finish_by_hand},
          progressed_{std::move(progressed)} {}

    // ---- The executor's side ----

    // Drops the lanes that are not in `held`, and returns the newly created ones.
    std::vector<std::shared_ptr<Lane>> assign(const Offsets& held, const State* state = nullptr);
    // Adopts the state's skipped events, also for those that the lanes have buffered.
    void follow_skips(const State& state);
    void push(std::shared_ptr<Lane> lane, Item item);
    enum class Demand : std::uint8_t { kMore, kFull, kNone };
    // After kFull, wait on the lane's `room` signal for a change.
    Demand demand(Lane& lane, std::size_t bytes_max);
    // Stops returning the events of all but `count` segments.
    void shrink_to(std::size_t count);
    void announce(const std::optional<std::string>& checkpoint);
    void set_at_end(bool at_end);
    void request_settle();
    Progress progress();
    // The positions after the returned events, in the segments that the reader holds.
    std::vector<Position> returned();
    // Extends the lease: poll() returns events only while the uptime is below `until`.
    void extend_lease(Millis until);
    void report_loss();
    bool has_unreported_loss();
    void fail(Error error);
    // Fails as soon as the returned events are finished, so that the group does not repeat them. Empty withdraws that.
    void fail_when_settled(std::optional<Error> error);
    std::optional<Error> failure();

    // ---- The application's side: one thread at a time ----

    // Returns kTimedOut if there is nothing to return now, and nothing if the caller must first announce_moves(), or
    // else flush and settle().
    std::optional<Result<GroupReader::Next>> poll(Millis uptime);
    // Calls `announce` for each segment that leaves, and then for each that has arrived. Returns whether it has looked.
    bool announce_moves(const std::function<void(const SegmentKeys&, bool leaves)>& announce);
    // Finishes the returned events.
    void settle();
    // Returns early if anything has changed since the last poll(). Returns false once after interrupt().
    bool wait(std::chrono::nanoseconds duration);
    // Calls `ready`, under the lock, when anything has changed since the last poll(); or at once if `is_ready`.
    void when_ready(Ready ready, bool is_ready);

    // ---- Any thread ----

    // Finishes the segment's events up to `offset`. REQUIRES: GroupReaderOptions::finish_by_hand.
    void finish(const Segment& segment, std::int64_t offset);
    void interrupt();
    ReaderStats stats();

private:
    void notify() MR_REQUIRES(mutex_);
    void purge() MR_REQUIRES(mutex_);
    void advance(const std::shared_ptr<Lane>& lane, std::int64_t offset) MR_REQUIRES(mutex_);
    void pass_gap(const std::shared_ptr<Lane>& lane, std::int64_t offset) MR_REQUIRES(mutex_);
    // What poll() returns while returned events must be finished first.
    std::optional<Result<GroupReader::Next>> await_finish() const;
    Offsets finished() const MR_REQUIRES(mutex_);
    std::optional<Result<GroupReader::Next>> take_item() MR_REQUIRES(mutex_);
    std::optional<Result<GroupReader::Next>> take_failure(const Error& error) MR_REQUIRES(mutex_);
    std::optional<Result<GroupReader::Next>> take_event() MR_REQUIRES(mutex_);

    const Executor executor_;
    const bool announces_;
    const bool by_hand_;
    const std::function<void()> progressed_;
    std::set<StreamName> streams_;  // only grows
    Mutex mutex_;
    ConditionVariable condition_;
    bool changed_ MR_GUARDED_BY(mutex_) = false;
    bool is_interrupted_ MR_GUARDED_BY(mutex_) = false;
    ReadyList ready_ MR_GUARDED_BY(mutex_);
    bool may_have_moves_ MR_GUARDED_BY(mutex_) = false;
    std::vector<std::shared_ptr<Lane>> lost_lanes_ MR_GUARDED_BY(mutex_);  // dropped, although announced
    std::map<Segment, std::shared_ptr<Lane>> lanes_ MR_GUARDED_BY(mutex_);
    std::deque<std::pair<std::shared_ptr<Lane>, Item>> items_ MR_GUARDED_BY(mutex_);
    std::vector<std::shared_ptr<Lane>> unsettled_ MR_GUARDED_BY(mutex_);
    bool must_settle_ MR_GUARDED_BY(mutex_) = false;
    std::optional<std::string> checkpoint_ MR_GUARDED_BY(mutex_);
    bool checkpoint_returned_ MR_GUARDED_BY(mutex_) = false;
    std::optional<Offsets> at_checkpoint_ MR_GUARDED_BY(mutex_);
    Millis lease_until_ MR_GUARDED_BY(mutex_){};
    bool at_end_ MR_GUARDED_BY(mutex_) = false;
    bool lost_ MR_GUARDED_BY(mutex_) = false;
    std::optional<Error> failing_ MR_GUARDED_BY(mutex_);
    std::optional<Error> failed_ MR_GUARDED_BY(mutex_);
};

}  // namespace millrace::client::group
