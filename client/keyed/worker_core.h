// SPDX-License-Identifier: Apache-2.0
//
// A worker with state for each key, as steps that work on any runtime. Its driver repeats them in this order: gather(),
// load() if rows are missing, handle(), and commit() if one is due.
// Thread rule: one step at a time. The coroutines run on the client's executor, and the other steps on any thread.
// Lifetime: leave() must have completed before destruction.
#pragma once

#include <atomic>
#include <map>

#include <boost/unordered/unordered_flat_map.hpp>

#include "client/group/member.h"
#include "client/keyed/routing_history.h"
#include "client/keyed/state_table.h"
#include "client/transaction/transaction_core.h"
#include "common/runtime/backoff.h"
#include "millrace/keyed_state.h"

namespace millrace::client::keyed {

class WorkerCore {
public:
    static Task<Result<std::shared_ptr<WorkerCore>>> join(ClientCore& client, GroupName group, StateOptions options);
    WorkerCore(ClientCore& client, GroupName group, StreamName stream, StateOptions options)
        : client_{client}, group_{std::move(group)}, stream_{std::move(stream)}, options_{std::move(options)} {}

    group::Member& member() { return *member_; }
    std::size_t memory_used() const { return cached_bytes_ + output_bytes_; }

    // Takes the events that are there, unless earlier ones still wait. kWorked: it has some, or a commit is due.
    Result<StateWorker::Outcome> gather(group::Millis uptime);
    bool lacks_rows() const { return !is_commit_due_ && has_waiting() && !gathered_[next_].cached->is_loaded; }
    Task<Result<void>> load();
    // Runs the handler until the step's time or the memory is used up, and leaves the other events waiting. After an
    // error, call confirm().
    Result<void> handle();
    // Any thread. Ends handle() after the current event, or the pause before a commit.
    void interrupt() { is_interrupted_.store(true, std::memory_order_relaxed); }
    // Adds the event for which the program's function was running to an error about its exception.
    Error about_running_event(const Error& error) const;
    // A worker that has lost its segments may have read states that are newer than its events. So `error` counts, and
    // is returned, only if it still has them.
    Task<Result<void>> confirm(Error error);
    bool is_commit_due() const { return is_commit_due_; }
    // Commits the handled events. After an error that is worth a retry, the steps go on, and the next commit pauses.
    Task<Result<void>> commit();
    Task<Result<void>> leave() { return member_->leave(); }

private:
    // Each key points into its value.
    using States = boost::unordered_flat_map<std::string_view, std::unique_ptr<KeyState>, std::hash<std::string_view>>;
    struct Segment {
        SegmentKeys keys;
        States states{};
        std::optional<TopicKeys> routing{};
    };
    struct Gathered {
        Event event;
        std::int64_t end_offset = 0;
        std::string key;
        Segment* segment = nullptr;
        KeyState* cached = nullptr;
    };
    struct Output {
        std::size_t stream = 0;
        std::string key;
        std::string payload;
    };
    struct Writer {
        std::shared_ptr<TransactionalWriterCore> transactions;
        bool is_topic = false;
    };
    class Context;

    bool has_waiting() const { return next_ < gathered_.size(); }
    std::span<Gathered> waiting() { return std::span{gathered_}.subspan(next_); }
    Result<StateWorker::Outcome> take_events(group::Millis uptime);
    Result<void> add(GroupReader::Next next);
    void find_states();
    void follow_move(const SegmentKeys& keys, bool leaves);
    void drop_uncommitted();
    Result<void> check_routing(const Gathered& one) const;
    Result<void> handle_one(const Gathered& one);
    Error about_event(const Gathered& one, const Error& error) const;
    Task<void> pause_after_failure();
    Task<Result<void>> write_outputs(TransactionCores& transactions);
    void evict();

    ClientCore& client_;
    const GroupName group_;
    const StreamName stream_;
    const StateOptions options_;
    std::shared_ptr<StateTable> table_;
    std::shared_ptr<group::Member> member_;
    std::vector<Writer> writers_;
    RoutingHistory routings_{client_, stream_};

    std::map<SegmentId, Segment> segments_;
    std::size_t cached_bytes_ = 0;
    std::vector<Gathered> gathered_;
    std::size_t next_ = 0;               // the first of them that waits for the handler
    const Gathered* running_ = nullptr;  // the last one that a function of the program has got
    // These two follow the handler's speed and the size of the states.
    std::size_t gathered_max_ = 16;
    std::size_t loaded_max_ = 16;
    std::atomic<bool> is_interrupted_ = false;

    std::vector<KeyState*> changed_;
    std::vector<Output> outputs_;
    std::size_t output_bytes_ = 0;
    EventEnd last_event_;
    std::optional<group::Millis> commit_at_;  // set while handled events are uncommitted
    bool is_commit_due_ = false;
    Backoff backoff_{std::chrono::milliseconds{50}, std::chrono::seconds{1}};
    MonotonicTime retry_at_{};
};

}  // namespace millrace::client::keyed
