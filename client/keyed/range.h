// SPDX-License-Identifier: Apache-2.0
//
// One range of keys in a worker: its events, its timers, its cached states, and its commits. WorkerCore describes the
// steps. Thread rule: one step at a time. The coroutines run on the client's executor, and the other steps on any
// thread. Lifetime: the workplace outlives it; stop() must have completed before destruction.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>

#include "client/bookmark/bookmark_calls.h"
#include "client/keyed/range_reader.h"
#include "client/keyed/routing.h"
#include "client/keyed/timer_index.h"
#include "client/transaction/transaction_core.h"
#include "millrace/reader_group.h"
#include "proto/records/bookmarks.pb.h"

namespace millrace::client::keyed {

// The ranges of one worker share these objects.
struct Workplace {
    struct Writer {
        std::shared_ptr<TransactionalWriterCore> transactions;
        bool is_topic = false;
    };

    ClientCore& client;
    const GroupName group;
    const StateOptions options;
    const std::shared_ptr<Doorbell> doorbell = std::make_shared<Doorbell>();
    std::shared_ptr<Link> link{};
    std::vector<Writer> writers{};
    std::size_t memory_bytes = options.memory_bytes;  // for each range
    ReadCounts counts{};
    std::atomic<bool> is_interrupted = false;
};

// The request with which a range's bookmark commits this position.
records::BookmarkRequest range_commit(const GroupName& group, const std::string& id,
                                      const proto::PlacesByStream& position, const records::RangeTimers& timers);

class Range {
public:
    // `layout` is that of the group's table, if it has one.
    Range(Workplace& workplace, const SharedRecord& record, const Grant& grant,
          const std::optional<table::Layout>& layout);

    const std::string& id() const { return id_; }
    std::size_t memory_used() const { return cached_bytes_ + output_bytes_; }
    void follow(const Orders& orders);

    // Takes the events or the timers that are there, unless earlier ones still wait.
    Result<void> gather();
    bool has_work() const { return has_waiting() || is_commit_due() || wants_scan_ || !reader_.is_drained(); }
    bool is_scan_due() const { return wants_scan_ && !has_waiting() && !is_commit_due(); }
    Task<Result<void>> scan();
    bool lacks_rows() const { return !is_commit_due() && has_waiting() && !gathered_[next_].cached->is_loaded; }
    Task<Result<void>> load();
    Result<void> handle();
    Error about_running_event(const Error& error) const;

    bool is_commit_due() const { return is_commit_due_ || is_ending(); }
    // After an error, the range must not be used again.
    Task<Result<void>> commit();
    // It handles no more events, and stops after its next commit.
    bool is_ending() const { return ending_ != records::RangeReport::RUNNING; }
    void end() { ending_ = is_ending() ? ending_ : records::RangeReport::ENDED; }
    // Tells the controller that the range has ended.
    Task<void> stop();

private:
    // Each key points into its value.
    using States = boost::unordered_flat_map<std::string_view, std::unique_ptr<KeyState>, std::hash<std::string_view>>;
    // An event, or without a lane the visit of a key whose timer or expiry may be due.
    struct Gathered {
        Event event{};
        std::string own_key{};  // from StateOptions::key, or that of the visit
        const RangeLane* lane = nullptr;
        KeyState* cached = nullptr;       // null if the key belongs to another range
        std::int64_t time = kNoTime;      // the key's timers up to this time come first
        std::int64_t previous = kNoTime;  // that of the last event with one in its segment
    };
    struct Output {
        std::size_t stream = 0;
        std::size_t key_bytes = 0;
        std::size_t payload_bytes = 0;
        EventRecord record{};  // it has an empty key and an empty value in place of its own
    };
    class Context;

    // A cached key or an output takes this much memory beside its text.
    static constexpr std::size_t kOverheadBytes = 200;

    bool has_waiting() const { return next_ < gathered_.size(); }
    std::span<Gathered> waiting() { return std::span{gathered_}.subspan(next_); }
    std::string_view key_of(const Gathered& one) const;
    std::int64_t time_of(const Event& event) const;
    std::int64_t time_for_merge(const RangeLane& lane, const Event& event);
    Result<void> take_events();
    bool gather_timers();
    void find_states();
    KeyState* cache(std::string_view key, double position);
    void pass_foreign();
    void note_fit(bool fits, MonotonicTime now);
    void note_batch(MonotonicTime now);
    void note_wait(MonotonicTime began);
    void note_pause();
    void note_change(MonotonicTime now);
    // Takes one step, and returns whether that was the last one for `one`.
    Result<bool> handle_one(const Gathered& one);
    // Runs `handle`, or without an event `on_timer`.
    Result<void> call(KeyState& cached, const Event* event, std::int64_t now);
    void note_state(KeyState& cached, bool had_state, std::size_t bytes_before);
    Error about_event(const RangeLane& lane, const Event& event, const KeyState* cached, const Error& error) const;
    Error about(const Gathered& one, const Error& error) const;
    Task<Result<void>> write_outputs(TransactionCores& transactions);
    Task<Result<void>> store(TransactionCores& transactions);
    void evict();

    Workplace& workplace_;
    Clock& clock_ = workplace_.client.runtime.clock;
    const StateOptions& options_ = workplace_.options;
    const std::string id_;
    const KeyRange keys_;
    const Routing routing_;
    const bool has_several_inputs_;
    const std::shared_ptr<RangeStatus> status_;
    RangeReader reader_;
    BookmarkCore bookmark_;
    std::optional<StateTable> table_;
    std::optional<TimerIndex> timers_;
    records::RangeTimers stored_timers_;

    States states_;
    std::size_t cached_bytes_ = 0;
    std::vector<Gathered> gathered_;
    std::size_t next_ = 0;               // the first of them that waits for the handler; it has a cached state
    const Gathered* running_ = nullptr;  // the last one that a function of the program has got
    bool is_timer_running_ = false;      // and whether that was `on_timer`
    std::pair<const RangeLane*, const Event*> timed_{};  // while `time` runs for the merge
    // These two follow the handler's speed and the size of the states.
    std::size_t gathered_max_ = 16;
    std::size_t loaded_max_ = 16;
    std::chrono::nanoseconds batch_work_{};

    // Times are ms since 1970.
    std::int64_t wall_ = 0;             // at the start of the step
    std::int64_t swept_wall_ = 0;       // the reader's, when `due_until_` last rose
    std::int64_t due_until_ = kNoTime;  // visits fire the timers up to this time
    bool wants_scan_ = false;
    bool had_events_ = false;  // in the last batch, so the timers have the next turn

    std::vector<KeyState*> changed_;
    std::vector<Output> outputs_;
    std::string output_text_;  // their keys and payloads
    std::size_t output_bytes_ = 0;
    std::optional<MonotonicTime> commit_at_;  // set while anything is uncommitted
    Clock::TimerId alarm_ = 0;                // rings the doorbell then
    bool is_commit_due_ = false;
    bool is_commit_awaited_ = false;  // by other ranges
    records::RangeReport::State ending_ = records::RangeReport::RUNNING;

    // For the reports.
    std::uint64_t meeting_ = 0;
    std::uint64_t reported_meeting_ = 0;
    bool has_reported_end_ = false;
    std::vector<double> positions_;  // of recent events, as a ring
    std::size_t sampled_ = 0;
    MonotonicTime next_borders_at_ = MonotonicTime::min();
    std::optional<Routing> present_routing_;  // set if the range looks whether pruning could begin
    bool is_fitting_ = false;
};

}  // namespace millrace::client::keyed
