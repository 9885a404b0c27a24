// SPDX-License-Identifier: Apache-2.0
//
// A log whose entries lie on bookies, as its owner sees it: a row of ledgers, of which the newest one grows. An entry
// has the index that the owner gave it, and counts when its ledger's quorum has it and all before it count. While the
// log moves to its next ledger, from the request to ZooKeeper to the answer, nothing counts and nothing is proven
// (docs/internals/decisions/ledger.md, R12).
// Thread rule: one executor. Lifetime: close() must have completed before destruction.
#pragma once

#include <deque>
#include <memory>
#include <optional>
#include <string>

#include "common/runtime/gate.h"
#include "segmentstore/log/ledger/ledger_logs.h"
#include "segmentstore/log/ledger/ledger_mutations.h"
#include "segmentstore/log/ledger/ledger_reader.h"
#include "segmentstore/log/ledger/ledger_writer.h"
#include "segmentstore/log/ledger/record_keeper.h"
#include "segmentstore/log/ledger/tail_reader.h"

namespace millrace::ledger {

// What the logs of a process share. Outlives them.
struct LedgerContext {
    Runtime runtime;
    BookieWatch& watch;
    const LedgerLogsOptions& options;
};

class LedgerLog final : public log::DurableLog {
public:
    // A record does not take more ledgers. At half of that a log asks to be truncated.
    static constexpr std::size_t kLedgersMax = 128;
    // How long close() waits for bookies, and then for ZooKeeper.
    static constexpr std::chrono::seconds kClosePatience{2};

    // `lease` goes when the log is closed.
    LedgerLog(const LedgerContext& context, ContainerId id, std::unique_ptr<OwnedRecord> record,
              std::shared_ptr<void> lease);
    ~LedgerLog() override;

    // The second half of a takeover, after the claim: ends the predecessor's ledger, and begins one of our own. Once;
    // before that nothing else may be called but close(). Waits for as long as too few bookies answer.
    Task<Result<void>> recover();
    // Why recover() or appends wait; empty: they do not.
    std::string trouble() const;
    // Whether one of its ledgers has fewer healthy members than it should.
    bool lacks_copies() const;
    // Ends recover() with kClosed.
    void abandon();

    log::Index first() const override { return keeper_->record().first_needed; }
    log::Index next() const override { return next_; }
    OwnerEpoch epoch() const override { return epoch_; }
    Task<Result<log::Index>> append(std::vector<Bytes> body) override;
    Task<Result<Bytes>> read(log::Index index, std::size_t offset, std::size_t length) override;
    Task<Result<void>> truncate(log::Index first_needed, Bytes anchor) override;
    const Bytes& anchor() const override { return keeper_->record().anchor; }
    Task<Result<void>> confirm_ownership() override;
    bool is_exclusive() const override { return false; }
    Task<void> close() override;

private:
    struct Append {
        std::vector<Bytes> body;
        std::size_t bytes = 0;
        OneShot<Result<log::Index>> done;
    };
    using AppendPtr = std::shared_ptr<Append>;
    using WriterPtr = std::shared_ptr<LedgerWriter>;

    bool is_over() const { return failure_.has_value(); }
    // Ends everything: what is under way with this error.
    void fail(Error error);
    Error closed_error() const;

    // ledger_log.cc: entries
    EntryId entry_of(log::Index index) const;
    void send_waiting();
    void count_entries();
    // `sent_before`: an entry with this index or a later one is sent after the question.
    Task<bool> proven_by_bookies(log::Index sent_before, MonotonicTime latest);
    // As RecordKeeper::call(), but waits no longer than that: kUnavailable [unknown].
    Task<Result<void>> ask_record(RecordKeeper::Call call, std::chrono::nanoseconds patience);
    std::optional<LedgerReader::Place> find(log::Index index) const;

    // ledger_log_roll.cc: ledgers
    WriterPtr make_writer(const LedgerRun& run);
    // Makes next_ledger_, of which all members have the header: from the ledger that the record has prepared, or from
    // another. Errors: kUnavailable, also when a member does not answer; those of OwnedRecord.
    Task<Result<void>> begin_ledger(bool is_prepared);
    // Copies entries to next_ledger_. False: it has lost its quorum.
    Task<bool> copy_forward(std::vector<Entry> entries);
    Task<void> end_if_overtaken();
    Task<void> pause(std::chrono::nanoseconds duration);
    // Ends the current ledger after `last`, and makes next_ledger_ the current one.
    Task<Result<void>> switch_ledgers(EntryId last, std::uint64_t ledger_bytes, log::Index first);
    void make_current(log::Index first);
    Task<void> roll_loop();
    Task<Result<void>> roll();
    // Why the log should move to another ledger; empty: it should not.
    std::string reason_to_roll() const;
    std::size_t healthy_members(const LedgerRun& run) const;
    void shed_weak_ledgers();
    void look();
    void ledger_fenced();
    Task<void> find_out_who_fenced();
    Task<bool> still_owner();
    Task<void> finish_record();

    const LedgerContext& context_;
    const ContainerId id_;
    const std::shared_ptr<RecordKeeper> keeper_;
    const OwnerEpoch epoch_;
    std::shared_ptr<void> lease_;
    LedgerReader reader_;

    std::shared_ptr<TailReader> tail_;  // while the log is recovered
    WriterPtr current_;
    log::Index current_first_;         // index of its entry kFirstEntry
    std::uint64_t counted_bytes_ = 0;  // payload bytes of the current ledger up to the newest entry that counts
    MonotonicTime current_since_{};
    WriterPtr next_ledger_;   // while the log moves
    bool switching_ = false;  // nothing counts
    std::uint64_t switches_ = 0;
    bool rolling_ = false;

    log::Index next_{1};             // the next one to count
    std::deque<AppendPtr> sent_;     // that do not count yet: next_ and what follows
    std::deque<AppendPtr> waiting_;  // for their turn
    MonotonicTime next_shedding_{};
    log::Index next_at_look_;
    bool stalled_ = false;  // nothing has counted since the last look, though something was sent
    bool closing_ = false;
    bool asking_who_fenced_ = false;
    std::optional<Error> failure_;
    Signal changed_;
    Signal roll_;
    std::shared_ptr<void> ticker_;
    Gate gate_;
};

}  // namespace millrace::ledger
