// SPDX-License-Identifier: Apache-2.0
//
// Drives the transactions of one stream in rounds. A round applies all waiting changes to the record, saves it with one
// compare-and-set, and starts the merges and deletions that the saved record calls for. Two controllers may drive the
// same stream: that is slower, but safe.
// Thread rule: one executor. Lifetime: run() has completed before destruction, and callers share ownership.
#pragma once

#include "common/runtime/backoff.h"
#include "common/telemetry/rate_limit.h"
#include "controller/store/bookmark_store.h"
#include "controller/transactions/leases.h"
#include "controller/transactions/segment_work.h"
#include "controller/transactions/spares.h"
#include "controller/transactions/transaction_metrics.h"
#include "controller/transactions/used_parents.h"
#include "controller/workflow/engine.h"

namespace millrace::controller::transactions {

inline constexpr std::chrono::milliseconds kLeaseMin{10'000};

// The state that all coordinators of a controller share.
struct Context {
    Runtime runtime;
    store::StreamStore& streams;
    workflow::Engine& engine;
    SegmentWork work;
    std::function<bool(const StreamName&)> holds;  // whether this controller is responsible for the stream
    bool is_alone = false;                         // no other controller exists
    store::TransactionStore store{streams};
    millrace::controller::store::BookmarkStore bookmarks{streams};
    TransactionMetrics metrics{};
};

struct Created {
    std::vector<Id> ids;  // all of the same epoch
    SharedParents parents;
};

class Coordinator {
public:
    // A change runs again if the save loses a race. Only its last run takes effect.
    using Change = std::function<void(Book&)>;
    using Basis = store::TransactionStore::Basis;

    Coordinator(Context& context, StreamName name)
        : context_{context}, clock_{context.runtime.clock}, name_{std::move(name)} {}

    // Completes after stop(), or when there is no more work.
    Task<void> run();
    void stop();
    bool is_stopped() const { return workers_.closed(); }
    // Reads the records again, because another controller may have changed them.
    void refresh();
    bool is_listed() const { return listed_; }

    // Completes when the change is durable. kNotFound: no such stream.
    Task<Result<void>> apply(Change change, Purpose purpose = Purpose::kMakesRoom,
                             Basis basis = Basis::kRecordAndStream);
    // Applies the change, and returns the transaction's state after it. If the change tries to end a bound transaction,
    // its bookmark decides.
    Task<Result<State>> state_after(Id id, Change change);
    // Lets the transactions from before a restore commit whose segments have the sizes that their clients name.
    Task<Result<void>> find_whole(std::vector<Id> ids, std::vector<std::int64_t> sizes);
    // Commits each transaction by itself, in one write. Returns their states afterwards.
    Task<Result<std::vector<State>>> commit(std::vector<Id> ids);

    // Defined in coordinator_begin.cc.
    // Begins all `count` transactions or none.
    Task<Result<Created>> create(std::chrono::milliseconds lease, std::size_t count = 1, std::uint64_t tag = 0);
    // Whether a store may create each of these segments. If so, the end of its transaction will visit it.
    Task<Result<std::vector<bool>>> allow_segments(std::vector<std::string> names);

    // Defined in coordinator_bound.cc; see Book::bind() and Book::settle().
    Task<Result<bool>> bind(std::vector<Id> ids, Binding binding);
    Task<Result<void>> settle(std::vector<Id> listed, Binding binding);

private:
    struct Request {
        Change change;
        Purpose purpose = Purpose::kMakesRoom;
        Basis basis = Basis::kRecordAndStream;
        bool is_from_store = false;  // the request does not care whether merged commits are finished
        OneShot<Result<void>> done;
    };
    using Requests = std::vector<std::shared_ptr<Request>>;
    static constexpr std::chrono::milliseconds kFirstPause{2};
    static constexpr std::chrono::milliseconds kLongestPause{1024};
    struct Worker {
        bool busy = false;
        int failures = 0;  // consecutive failures
        Backoff backoff{2 * kFirstPause, kLongestPause};
    };

    static Error shutting_down() { return {ErrorCode::kUnavailable, "the controller is shutting down"}; }

    // Defined in coordinator_begin.cc.
    // Returns nothing if there are too few spares that a client may get.
    Task<std::optional<Created>> take_spares(std::chrono::milliseconds lease, std::size_t count);

    // Defined in coordinator_bound.cc.
    // Ends the transactions with this binding if their bookmark has decided; see BookmarkStore::judge().
    Task<Result<void>> resolve(Binding binding, bool insists);
    // Resolves the contested transactions, and those that stay bound for longer than a commit takes.
    void start_resolver();

    Task<Result<void>> submit(Change change, Purpose purpose, Basis basis, bool is_from_store);
    Task<Result<void>> round();
    Task<Result<void>> try_round(const Requests& requests);
    Task<void> wait_for_work();
    bool may_retire() const;
    void start_workers();
    Task<void> finish(Worker& worker, Batch batch);
    Task<void> rest_after(Worker& worker, Result<void> done);
    Task<void> roll();
    void note_failure(const Error& error);
    void show(int open, int committing);
    void wake();
    std::int64_t now_ms() const { return clock_.wall_now().time_since_epoch().count(); }

    Context& context_;
    Clock& clock_;
    const StreamName name_;
    SegmentWork segments_ = context_.work;
    std::optional<store::StoredTransactions> state_;  // between rounds, this equals the saved state
    bool stale_ = false;
    bool listed_ = false;  // as in the last state that was read or saved
    MonotonicTime last_unfinished_ = clock_.now();
    Requests waiting_;
    MonotonicTime last_request_ = clock_.now();
    Leases leases_;
    Spares spares_;
    UsedParents used_;
    // These commits are merged. They leave the record with its next write, at the latest at `finish_by_`.
    std::set<Id> merged_;
    MonotonicTime finish_by_;
    Worker merger_;
    Worker deleter_;
    Worker resolver_;
    std::set<Id> contested_;
    std::set<Id> seen_bound_;  // at the last look
    MonotonicTime look_at_bound_at_;
    Backoff polls_{kFirstPause, kLongestPause};  // grows while commits wait for a workflow
    int shown_open_ = 0;
    int shown_committing_ = 0;
    RateLimit warnings_{std::chrono::minutes{1}};
    bool woken_ = false;
    bool has_met_seal_ = false;  // a merge has, so the next roll must not keep that segment
    Signal work_;
    Signal stopping_;
    Gate workers_;
};

}  // namespace millrace::controller::transactions
