// SPDX-License-Identifier: Apache-2.0
//
// The owner's side of a log on bookies: a sequence of ledgers, of which only the newest grows. The owner assigns each
// entry its index. An entry is committed (it "counts") once a quorum has it and all earlier entries are committed.
// While a switch to the next ledger awaits ZooKeeper's answer, the log commits no entries and takes no proof of
// ownership from bookies (docs/internals/decisions/ledger.md, R12).
// Thread rule: one executor. Lifetime: close() must have completed before destruction.
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "common/runtime/gate.h"
#include "segmentstore/log/erasure_timer.h"
#include "segmentstore/log/ledger/copy_audit.h"
#include "segmentstore/log/ledger/gap_finder.h"
#include "segmentstore/log/ledger/ledger_logs.h"
#include "segmentstore/log/ledger/ledger_reader.h"
#include "segmentstore/log/ledger/ledger_recovery.h"
#include "segmentstore/log/ledger/ledger_writer.h"
#include "segmentstore/log/ledger/record_keeper.h"

namespace millrace::ledger {

// Shared by all logs of a process. It must outlive them.
struct LedgerContext {
    Runtime runtime;
    BookieWatch& watch;
    const LedgerLogsOptions& options;
};

class LedgerLog final : public log::DurableLog {
public:
    // Limit on the ledgers in a record. At half of it, the log asks to be truncated.
    static constexpr std::size_t kLedgersMax = 128;
    // How long close() waits for bookies, and then for ZooKeeper.
    static constexpr std::chrono::seconds kCloseTimeout{2};

    // The log releases `lease` when it closes.
    LedgerLog(const LedgerContext& context, ContainerId id, std::unique_ptr<OwnedRecord> record,
              std::shared_ptr<void> lease);
    ~LedgerLog() override;

    // Completes a takeover after the claim: ends the predecessor's ledger and starts a new one. Call it once, before
    // any other method except close(). It waits for as long as too few bookies answer.
    Task<Result<void>> recover();
    // Explains why recover() or appends are waiting; empty if they are not.
    std::string trouble() const;
    // Whether one of its ledgers has fewer healthy members than it should.
    bool lacks_copies() const;
    // Whether one zone holds an ack quorum of one of its ledgers. Losing that zone could lose entries.
    bool is_unspread() const;
    bool is_fenced() const { return failure_ && failure_->is(ErrorCode::kFenced); }
    // Whether one of its ledgers has a member that `matches`.
    bool has_member(const std::function<bool(const BookieId&)>& matches) const;
    // Starts to get rid of the ledgers that hold the entries so far, and tells whether any of them is left.
    void erase();
    bool is_erasing() const;
    // The payload in the log's ledgers. Of an earlier owner's ledgers, only the entries that were read here count.
    std::uint64_t held_bytes();
    // Like erase() and is_erasing(), but to free space. An erasure never waits for this.
    void shed() { shed_before_ = next_; }
    bool is_shedding() const { return has_ledger_before(shed_before_); }
    // Ends recover() with kClosed.
    void abandon();
    // These serve LedgerLogs::yield_log(), activity() and progressed_at().
    void give_way(bool ends_reads);
    std::optional<MonotonicTime> waiting_since() const;
    MonotonicTime committed_at() const { return committed_at_; }
    MonotonicTime progressed_at() const;

    log::Index first() const override { return keeper_->record().first_needed; }
    log::Index next() const override { return next_; }
    OwnerEpoch epoch() const override { return epoch_; }
    Task<Result<log::Index>> append(std::vector<Bytes> body) override;
    Task<Result<Bytes>> read(log::Index index, std::size_t offset, std::size_t length) override;
    Task<Result<void>> truncate(log::Index first_needed, Bytes anchor) override;
    const Bytes& anchor() const override { return keeper_->record().anchor; }
    bool has_lost_tail() const override { return has_lost_tail_; }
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
    // Ends the log, and fails all running calls with this error.
    void fail(Error error);
    Error closed_error() const;

    // ledger_log.cc: entries
    EntryId entry_of(log::Index index) const;
    void send_waiting();
    void count_entries();
    // Entries from index `sent_before` on were sent after the proof was requested.
    Task<bool> proven_by_bookies(log::Index sent_before, MonotonicTime latest);
    // Like RecordKeeper::call(), but fails with kUnavailable [unknown] after `max_wait`.
    Task<Result<void>> ask_record(RecordKeeper::Call call, std::chrono::nanoseconds max_wait);
    std::optional<LedgerReader::Place> find(log::Index index) const;

    // ledger_log_roll.cc: ledgers
    WriterPtr make_writer(const LedgerRun& run);
    // Creates next_ledger_ and waits until all members have its header. Prepares a ledger first, unless `is_prepared`.
    // Errors: kUnavailable, also when a member does not answer; those of OwnedRecord.
    Task<Result<void>> begin_ledger(bool is_prepared);
    // Copies entries to next_ledger_. False: it has lost its quorum.
    Task<bool> copy_forward(std::vector<Entry> entries);
    bool accepts_loss() const;
    // Returns the log's first gap below `end`, or `end`. REQUIRES: accepts_loss().
    Task<Result<log::Index>> find_gap(log::Index end);
    Task<Result<void>> record_loss();
    void report_loss(std::uint64_t dropped);
    Task<void> end_if_overtaken();
    Task<void> pause(std::chrono::nanoseconds duration);
    // Ends the current ledger after `last`, and makes next_ledger_ the current one.
    Task<Result<void>> switch_ledgers(EntryId last, std::uint64_t ledger_bytes, log::Index first);
    void make_current(log::Index first);
    Task<void> roll_loop();
    Task<Result<void>> roll();
    // Why the log should move to another ledger; empty: it should not.
    std::string reason_to_roll() const;
    // Why a bookie wants the current ledger to end; empty: none does.
    std::string request_to_roll() const;
    std::size_t healthy_members(const LedgerRun& run) const;
    bool has_ledger_before(log::Index index) const;
    void shed_weak_ledgers();
    void shed_erased_ledgers();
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
    const std::shared_ptr<CopyAudit> audit_ = std::make_shared<CopyAudit>(context_.runtime.clock, context_.watch);

    std::shared_ptr<TailReader> tail_;  // while the log is recovered
    std::optional<GapFinder> gaps_;     // likewise, after an accepted loss
    // Set if the takeover has not looked for gaps: the index at which it has ended the log.
    std::optional<log::Index> unsearched_end_;
    std::optional<log::Index> unreadable_;  // the first inherited entry whose members did not answer
    WriterPtr current_;
    log::Index current_first_;         // index of its entry kFirstEntry
    std::uint64_t counted_bytes_ = 0;  // the current ledger's payload bytes up to the last committed entry
    MonotonicTime current_since_{};
    WriterPtr next_ledger_;   // set during a roll or takeover
    bool switching_ = false;  // commits are paused
    std::uint64_t switches_ = 0;
    bool rolling_ = false;
    std::string roll_request_;  // request_to_roll() at the last look()

    log::Index next_{1};             // the next entry to commit
    std::deque<AppendPtr> sent_;     // sent but uncommitted, starting at next_
    std::deque<AppendPtr> waiting_;  // not yet sent
    MonotonicTime next_shedding_{};
    log::Index erase_before_{0};  // the ledgers that hold earlier entries must go
    log::Index shed_before_{0};   // likewise
    std::map<LedgerId, std::uint64_t> ended_bytes_;
    log::Index inherited_read_{0};  // the last entry of an earlier owner that ended_bytes_ counts
    log::Index inherited_end_{0};
    log::ErasureTimer erasure_timer_{context_.options.erase_every, context_.runtime.clock.now()};
    MonotonicTime next_erasure_request_{};
    log::Index next_at_last_check_;
    MonotonicTime committed_at_ = MonotonicTime::min();
    MonotonicTime busy_since_{};                               // when sent_ last stopped being empty
    MonotonicTime stepped_at_ = context_.runtime.clock.now();  // the takeover's last step; the claim is the first
    bool has_begun_ledger_ = false;
    bool stalled_ = false;  // entries are in flight, but none has committed since the last look()
    bool closing_ = false;
    bool asking_who_fenced_ = false;
    std::optional<Error> failure_;
    Signal changed_;
    Signal roll_;
    std::shared_ptr<void> ticker_;
    Gate gate_;
    bool has_lost_tail_ = false;
};

}  // namespace millrace::ledger
