// SPDX-License-Identifier: Apache-2.0
//
// The part of a log that each entry passes. It assigns the index, and commits the entry (it "counts") once a quorum has
// it and all earlier entries are committed. It also proves ownership. LedgerLog tells it which ledger to write. While a
// switch to the next ledger awaits ZooKeeper's answer, it commits no entries and takes no proof of ownership from
// bookies (docs/internals/decisions/ledger.md, R12).
// Thread rule: the loop of the log's container, except where noted. Any loop may construct it, and destroy it after
// close().
#pragma once

#include <atomic>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "common/runtime/gate.h"
#include "segmentstore/log/ledger/ledger_logs.h"
#include "segmentstore/log/ledger/ledger_writer.h"

namespace millrace::ledger {

// The logs of one loop share this context. Its parts must outlive them.
struct LedgerContext {
    Runtime runtime;
    BookieWatch& watch;
    const LedgerLogsOptions& options;
    // Whether a takeover has its turn to copy large entries into the bookies' reserves.
    mutable bool is_copying = false;
};

// The answer of a log that is closing, or has ended with `failure`.
Error closed_log(ContainerId log, const std::optional<Error>& failure);

class LedgerAppender {
public:
    static constexpr std::chrono::seconds kProofTimeout{2};

    // Called on the appender's loop, and not after fail().
    struct Events {
        std::function<void()> changed;  // condition() may differ
        std::function<void()> fenced;
        std::function<Task<bool>()> is_record_busy;
        // As OwnedRecord::confirm(), within this time. If it returns kFenced, fail() has been called.
        std::function<Task<Result<void>>(std::chrono::nanoseconds)> confirm_record;
    };
    // Of the current ledger.
    struct Condition {
        std::vector<BookieId> gone{};  // for longer than `member_timeout`
        bool lacks_member = false;     // for however short a time
        bool is_large = false;
        bool is_refused = false;  // entries wait, and no quorum has space for them
        bool operator==(const Condition&) const = default;
    };
    // Where the committed entries of the current ledger end.
    struct End {
        EntryId last;
        std::uint64_t bytes = 0;
        log::Index next;
    };

    LedgerAppender(LedgerContext context, ContainerId id, Events events)
        : context_{std::move(context)}, id_{id}, events_{std::move(events)} {}

    // As those of DurableLog.
    Task<Result<log::Index>> append(std::vector<Bytes> body);
    Task<Result<void>> confirm_ownership();

    // Makes `run` the next ledger, and waits until all members have its header. kUnavailable: one does not answer.
    Task<Result<void>> begin_ledger(LedgerRun run);
    // Copies entries to the next ledger. False: it has lost its quorum, and is abandoned.
    Task<bool> copy_forward(std::vector<Entry> entries);
    // Stops committing. If `moves_on`, the uncommitted entries and later ones go to the next ledger.
    End pause(bool moves_on);
    // Ends a pause or a takeover in the next ledger, which begins at `first`, with the `copied` entries.
    void make_current(log::Index first, const std::vector<Entry>& copied);
    // Ends a pause in the old ledger.
    void stay();

    Condition condition() const;
    // Call this at each tick.
    void look();
    // Refuses new entries, and waits for the others until `latest`.
    Task<void> drain(MonotonicTime latest);
    // Fails all running calls with this error.
    void fail(Error error);
    // REQUIRES: fail().
    Task<void> close();

    // Any thread may call these.
    log::Index next() const { return log::Index{next_}; }
    std::uint64_t counted_bytes() const { return counted_bytes_; }
    MonotonicTime committed_at() const { return committed_at_; }
    bool is_busy() const { return is_busy_; }
    MonotonicTime busy_since() const { return busy_since_; }

private:
    struct Append {
        std::vector<Bytes> body;
        std::size_t bytes = 0;
        Purpose purpose = Purpose::kOrdinary;
        OneShot<Result<log::Index>> done;
    };
    using AppendPtr = std::shared_ptr<Append>;
    using WriterPtr = std::shared_ptr<LedgerWriter>;

    bool is_over() const { return failure_.has_value(); }
    Error closed_error() const { return closed_log(id_, failure_); }
    EntryId entry_of(log::Index index) const;
    EntryId last_counted() const { return EntryId{entry_of(next()).number() - 1}; }
    Purpose purpose_of_next_entry();
    void send_waiting();
    void count_entries();
    // Entries from index `sent_before` on were sent after the proof was requested.
    Task<bool> proven_by_bookies(log::Index sent_before, MonotonicTime latest);
    Task<bool> still_owner();

    const LedgerContext context_;
    const ContainerId id_;
    const Events events_;
    WriterPtr current_;
    log::Index current_first_;  // index of its entry kFirstEntry
    WriterPtr next_ledger_;     // set during a roll or takeover
    bool switching_ = false;    // commits are paused
    std::uint64_t switches_ = 0;
    std::deque<AppendPtr> sent_;     // sent but uncommitted, starting at next_
    std::deque<AppendPtr> waiting_;  // not yet sent

    std::atomic<std::uint64_t> next_{1};           // the next entry to commit
    std::atomic<std::uint64_t> counted_bytes_{0};  // the current ledger's payload bytes up to the last committed entry
    std::atomic<MonotonicTime> committed_at_{MonotonicTime::min()};
    std::atomic<bool> is_busy_{false};  // sent_ is not empty
    std::atomic<MonotonicTime> busy_since_{};

    bool makes_room_ = false;  // the bookies lack room, and the container has no earlier events left
    bool closing_ = false;
    std::optional<Error> failure_;
    Signal changed_;
    Gate gate_;
};

}  // namespace millrace::ledger
