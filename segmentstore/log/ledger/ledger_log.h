// SPDX-License-Identifier: Apache-2.0
//
// The owner's side of a log on bookies: a sequence of ledgers, of which only the newest grows. It takes the log over,
// keeps its record, reads it, and decides when it moves to another ledger. Its LedgerAppender writes the entries.
// Thread rule: the main loop, but append() and confirm_ownership() belong to the appender's loop.
// Lifetime: close() must have completed before destruction.
#pragma once

#include <atomic>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "common/runtime/crossing.h"
#include "common/runtime/gate.h"
#include "segmentstore/log/erasure_timer.h"
#include "segmentstore/log/ledger/copy_audit.h"
#include "segmentstore/log/ledger/gap_finder.h"
#include "segmentstore/log/ledger/ledger_appender.h"
#include "segmentstore/log/ledger/ledger_logs.h"
#include "segmentstore/log/ledger/ledger_reader.h"
#include "segmentstore/log/ledger/ledger_recovery.h"
#include "segmentstore/log/ledger/record_keeper.h"

namespace millrace::ledger {

class LedgerLog final : public log::DurableLog {
public:
    // Limit on the ledgers in a record. At half of it, the log asks to be truncated.
    static constexpr std::size_t kLedgersMax = 128;
    // How long close() waits for bookies, and then for ZooKeeper.
    static constexpr std::chrono::seconds kCloseTimeout{2};

    // The appender runs in `writing`, which may be `context`. The log releases `lease` when it closes.
    LedgerLog(const LedgerContext& context, const LedgerContext& writing, ContainerId id,
              std::unique_ptr<OwnedRecord> record, std::shared_ptr<void> lease);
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
    void shed() { shed_before_ = next(); }
    bool is_shedding() const { return has_ledger_before(shed_before_); }
    // Ends recover() with kClosed.
    void abandon();
    // These serve LedgerLogs::yield_log(), activity(), progressed_at() and confirm_ownership().
    void give_way(bool ends_reads);
    std::optional<MonotonicTime> waiting_since() const;
    MonotonicTime committed_at() const { return appender_.committed_at(); }
    MonotonicTime progressed_at() const;
    Task<Result<void>> confirm_from_main();

    log::Index first() const override { return keeper_->record().first_needed; }
    log::Index next() const override { return appender_.next(); }
    OwnerEpoch epoch() const override { return epoch_; }
    Task<Result<log::Index>> append(std::vector<Bytes> body) override { return appender_.append(std::move(body)); }
    Task<Result<Bytes>> read(log::Index index, std::size_t offset, std::size_t length) override;
    Task<Result<void>> truncate(log::Index first_needed, Bytes anchor) override;
    const Bytes& anchor() const override { return keeper_->record().anchor; }
    bool has_lost_tail() const override { return has_lost_tail_; }
    Task<Result<void>> confirm_ownership() override { return appender_.confirm_ownership(); }
    bool writes_on_far_loop() const override { return is_far_; }
    bool is_exclusive() const override { return false; }
    Task<void> close() override;

private:
    // These cross between the main loop and the appender's, if the two differ. Neither overtakes an earlier tell(), nor
    // does the result of ask().
    void tell(const Executor& to, UniqueFunction<void()> work) const { is_far_ ? post(to, std::move(work)) : work(); }
    template <class F>
    std::invoke_result_t<F&> ask(const Executor& to, F start) const {
        if (is_far_) co_return co_await on(to, std::move(start));
        co_return co_await start();
    }
    LedgerAppender::Condition condition() const { return is_far_ ? far_condition_ : appender_.condition(); }

    bool is_over() const { return failure_.has_value(); }
    // Ends the log, and fails all running calls with this error.
    void fail(Error error);
    Error closed_error() const { return closed_log(id_, failure_); }

    // ledger_log.cc: entries
    LedgerAppender::Events appender_events();
    // Ends the log if ZooKeeper names another owner.
    Task<Result<void>> confirm_record(std::chrono::nanoseconds max_wait);
    // Like RecordKeeper::call(), but fails with kUnavailable [unknown] after `max_wait`.
    Task<Result<void>> ask_record(RecordKeeper::Call call, std::chrono::nanoseconds max_wait);
    std::optional<LedgerReader::Place> find(log::Index index) const;

    // ledger_log_roll.cc: ledgers
    // Waits until all members of the next ledger have its header. Prepares a ledger first, unless `is_prepared`.
    // Errors: kUnavailable, also when a member does not answer; those of OwnedRecord.
    Task<Result<void>> begin_ledger(bool is_prepared);
    // Null if the copies need no turn, or the log is over. Otherwise the turn lasts as long as the result.
    Task<std::shared_ptr<void>> take_turn_to_copy(const LedgerTail& tail);
    bool accepts_loss() const;
    // Returns the log's first gap below `end`, or `end`. REQUIRES: accepts_loss().
    Task<Result<log::Index>> find_gap(log::Index end);
    Task<Result<void>> record_loss();
    void report_loss(std::uint64_t dropped);
    Task<void> end_if_overtaken();
    Task<void> pause(std::chrono::nanoseconds duration);
    Task<LedgerAppender::End> pause_appender(bool moves_on);
    // Follows a switch.
    Task<void> make_current(log::Index first, const std::vector<Entry>& copied);
    void consider_roll();
    Task<void> roll_loop();
    Task<Result<void>> roll();
    // Fails the entries that wait, so that the container opens the log again. False: ZooKeeper does not answer.
    Task<bool> drop_refused_entries();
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
    Task<void> finish_record();

    const LedgerContext& context_;
    const ContainerId id_;
    const std::shared_ptr<RecordKeeper> keeper_;
    const OwnerEpoch epoch_;
    std::shared_ptr<void> lease_;
    LedgerReader reader_;
    const std::shared_ptr<CopyAudit> audit_ = std::make_shared<CopyAudit>(context_.runtime.clock, context_.watch);
    const Executor loop_;  // the appender's
    const bool is_far_;    // that is not the main loop
    LedgerAppender appender_;
    LedgerAppender::Condition far_condition_;  // its last report
    std::atomic<bool> look_is_due_{false};

    std::shared_ptr<TailReader> tail_;  // while the log is recovered
    std::optional<GapFinder> gaps_;     // likewise, after an accepted loss
    // Set if the takeover has not looked for gaps: the index at which it has ended the log.
    std::optional<log::Index> unsearched_end_;
    std::optional<log::Index> unreadable_;  // the first inherited entry whose members did not answer
    std::optional<LedgerRun> current_;
    log::Index current_first_;  // index of its entry kFirstEntry
    MonotonicTime current_since_{};
    bool switching_ = false;  // commits are paused
    bool rolling_ = false;
    std::string roll_request_;  // request_to_roll() at the last look()

    MonotonicTime next_shedding_{};
    log::Index erase_before_{0};  // the ledgers that hold earlier entries must go
    log::Index shed_before_{0};   // likewise
    std::map<LedgerId, std::uint64_t> ended_bytes_;
    log::Index inherited_read_{0};  // the last entry of an earlier owner that ended_bytes_ counts
    log::Index inherited_end_{0};
    log::ErasureTimer erasure_timer_{context_.options.erase_every, context_.runtime.clock.now()};
    MonotonicTime next_erasure_request_{};
    log::Index next_at_last_check_;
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
