// SPDX-License-Identifier: Apache-2.0
//
// Appends, commits, reads and truncates a log's entries, and proves that we still own the log.
#include "segmentstore/log/ledger/ledger_log.h"

#include <algorithm>
#include <utility>

#include "common/base/check.h"
#include "common/runtime/mutant.h"
#include "common/runtime/rare.h"
#include "common/telemetry/log.h"

namespace millrace::ledger {

namespace {

using namespace std::chrono_literals;

// A proof of ownership resends the newest entry. Above this size, asking ZooKeeper is cheaper.
constexpr std::size_t kProofBytesMax = 16 * 1024;
constexpr std::chrono::seconds kProofTimeout = 2s;

}  // namespace

LedgerLog::LedgerLog(const LedgerContext& context, ContainerId id, std::unique_ptr<OwnedRecord> record,
                     std::shared_ptr<void> lease)
    : context_{context},
      id_{id},
      keeper_{std::make_shared<RecordKeeper>(context.runtime.clock, std::move(record))},
      epoch_{keeper_->record().epoch},
      lease_{std::move(lease)},
      reader_{context.runtime.clock, context.watch, [this](log::Index index) { return find(index); },
              context.options.member_timeout} {}

LedgerLog::~LedgerLog() { MR_CHECK(gate_.inside() == 0 && (closing_ || is_over())); }

Error LedgerLog::closed_error() const {
    if (!failure_) return {ErrorCode::kClosed, "log " + to_string(id_) + " is closing"};
    if (failure_->is(ErrorCode::kFenced)) return *failure_;
    return {ErrorCode::kClosed, "log " + to_string(id_) + " is closed: " + failure_->detail()};
}

void LedgerLog::fail(Error error) {
    if (failure_) return;
    const bool orderly = error.is(ErrorCode::kClosed);
    if (!orderly) MR_LOG_WARN("log ends", {"log", id_.number()}, {"epoch", epoch_.number()}, {"reason", error});
    failure_ = error;
    if (current_) orderly ? current_->retire() : current_->stop();
    if (next_ledger_) next_ledger_->stop();
    if (tail_) tail_->stop();
    if (gaps_) gaps_->stop();
    keeper_->close();
    for (const AppendPtr& append : std::exchange(waiting_, {})) append->done.set(error);
    const Error unknown = Error{error}.with_unknown_fate();
    for (const AppendPtr& append : std::exchange(sent_, {})) append->done.set(unknown);
    changed_.notify_all();
    roll_.notify_all();
}

void LedgerLog::give_way(bool ends_reads) {
    fail({ErrorCode::kFenced, "this node has left log " + to_string(id_) + " to another one"});
    if (ends_reads) reader_.close();
}

MonotonicTime LedgerLog::progressed_at() const {
    return std::max({committed_at_, stepped_at_, tail_ ? tail_->learnt_at() : MonotonicTime::min()});
}

std::optional<MonotonicTime> LedgerLog::waiting_since() const {
    if (is_over() || (current_ && sent_.empty() && !unreadable_)) return std::nullopt;
    return std::max(progressed_at(), busy_since_);
}

EntryId LedgerLog::entry_of(log::Index index) const {
    return EntryId{static_cast<std::int64_t>(index.number() - current_first_.number()) + kFirstEntry.number()};
}

Task<Result<log::Index>> LedgerLog::append(std::vector<Bytes> body) {
    MR_CO_TRY(const Gate::Pass pass, gate_.enter());
    if (is_over() || closing_) co_return closed_error();
    const auto append = std::make_shared<Append>();
    for (const Bytes& piece : body) append->bytes += piece.size();
    if (append->bytes == 0 || append->bytes > kMaxEntryBytes)
        co_return Error{ErrorCode::kTooLarge,
                        "an entry of " + std::to_string(append->bytes) + " B; 1 B to 1 MiB are possible"};
    append->body = std::move(body);
    if (sent_.empty()) busy_since_ = context_.runtime.clock.now();
    waiting_.push_back(append);
    send_waiting();
    co_return co_await append->done.wait();
}

void LedgerLog::send_waiting() {
    const std::size_t window = MR_MUTANT("ledger.window_ignored") ? 4 * kWindow : kWindow;
    while (!waiting_.empty() && sent_.size() < window) {
        const log::Index index{next_.number() + sent_.size()};
        sent_.push_back(std::move(waiting_.front()));
        waiting_.pop_front();
        if (switching_) {
            next_ledger_->add(sent_.back()->body, kMarkEntry);
        } else {
            const EntryId entry = current_->add(sent_.back()->body, EntryId{entry_of(next_).number() - 1});
            MR_CHECK(entry == entry_of(index));
        }
    }
}

void LedgerLog::count_entries() {
    if (is_over() || !current_) return;
    if (!switching_ || MR_MUTANT("ledger.switch_counts_old")) {
        if (MR_MUTANT("ledger.ack_out_of_order"))
            for (std::size_t i = 0; i < sent_.size(); ++i)
                if (const log::Index index{next_.number() + i}; current_->confirmed(entry_of(index)))
                    sent_[i]->done.set(index);
        while (!sent_.empty() && current_->confirmed(entry_of(next_))) {
            const AppendPtr append = std::move(sent_.front());
            sent_.pop_front();
            counted_bytes_ += append->bytes;
            committed_at_ = context_.runtime.clock.now();
            append->done.set(std::exchange(next_, millrace::next(next_)));
        }
        send_waiting();
    }
    changed_.notify_all();
}

std::optional<LedgerReader::Place> LedgerLog::find(log::Index index) const {
    const LogRecord& record = keeper_->record();
    if (index < record.first_needed || index >= next_) return std::nullopt;
    const auto after = std::ranges::upper_bound(record.ledgers, index, {}, &LedgerRun::first);
    if (after == record.ledgers.begin()) return std::nullopt;
    const LedgerRun& run = *std::prev(after);
    const EntryId entry{static_cast<std::int64_t>(index.number() - run.first.number()) + kFirstEntry.number()};
    return LedgerReader::Place{run, entry};
}

Task<Result<Bytes>> LedgerLog::read(log::Index index, std::size_t offset, std::size_t length) {
    MR_CO_TRY(const Gate::Pass pass, gate_.enter());
    Result<Bytes> body = co_await reader_.read(index);
    if (!body) {
        // It may have been truncated meanwhile.
        if (index < first())
            co_return Error{ErrorCode::kNotFound, "log entry " + to_string(index) + " has been truncated away"};
        if (body.error().is(ErrorCode::kUnavailable) && unsearched_end_ == next_) {
            unreadable_ = std::min(index, unreadable_.value_or(index));
            // Only a takeover can end the log at a gap, and the replay would wait here for ever.
            if (accepts_loss() && !MR_MUTANT("ledger.replay_keeps_waiting"))
                co_return Error{ErrorCode::kClosed, "the log must be taken over again, after an accepted loss"};
        }
        co_return std::move(body).error().while_doing("log entry " + to_string(index));
    }
    if (unreadable_ == index) unreadable_.reset();
    if (index > inherited_read_ && index < inherited_end_) {
        inherited_read_ = index;
        if (const auto place = find(index)) ended_bytes_[place->run.id] += body->size();
    }
    offset = std::min(offset, body->size());
    co_return body->slice(offset, std::min(length, body->size() - offset));
}

Task<Result<void>> LedgerLog::truncate(log::Index first_needed, Bytes anchor) {
    MR_CO_TRY(const Gate::Pass pass, gate_.enter());
    if (is_over() || closing_) co_return closed_error();
    if (anchor.size() > kMaxAnchorBytes)
        co_return Error{ErrorCode::kTooLarge, "an anchor of " + std::to_string(anchor.size()) + " B"};
    if (first_needed < first() || first_needed > next_)
        co_return Error{ErrorCode::kInvalidArgument,
                        "no truncation to entry " + to_string(first_needed) + " is possible"};
    Result<void> truncated = co_await keeper_->call([first_needed, anchor = std::move(anchor)](OwnedRecord& record) {
        return record.truncate(first_needed, anchor);
    });
    if (!truncated &&
        (truncated.error().is(ErrorCode::kFenced) || truncated.error().is(ErrorCode::kFailedPrecondition)))
        fail(truncated.error());
    co_return truncated;
}

Task<Result<void>> LedgerLog::confirm_ownership() {
    MR_CO_TRY(const Gate::Pass pass, gate_.enter());
    if (is_over()) co_return closed_error();
    const log::Index sent_before{next_.number() + sent_.size()};
    const bool bookies_first = current_->proof_bytes() <= kProofBytesMax || keeper_->busy();
    if (bookies_first) {
        const bool proven = co_await proven_by_bookies(sent_before, context_.runtime.clock.now() + kProofTimeout);
        if (is_over()) co_return closed_error();
        if (proven) co_return ok();
    }
    Result<void> confirmed = co_await ask_record([](OwnedRecord& record) { return record.confirm(); }, kProofTimeout);
    if (is_over()) co_return closed_error();
    if (!confirmed && confirmed.error().is(ErrorCode::kFenced)) fail(confirmed.error());
    // While ZooKeeper is unreachable, ask the bookies even if the entry is large.
    if (!confirmed && confirmed.error().is(ErrorCode::kUnavailable) && !bookies_first) {
        const bool proven = co_await proven_by_bookies(sent_before, context_.runtime.clock.now() + kProofTimeout);
        if (is_over()) co_return closed_error();
        if (proven) co_return ok();
    }
    co_return confirmed;
}

// A quorum proves ownership, because a successor would have fenced too many members. This does not hold during a
// switch, when a successor may have fenced only the next ledger.
Task<bool> LedgerLog::proven_by_bookies(log::Index sent_before, MonotonicTime latest) {
    Clock& clock = context_.runtime.clock;
    while (!is_over() && clock.now() < latest) {
        if (switching_ && !MR_MUTANT("ledger.proof_in_switch")) {
            MR_PROBE("ledger.proof_waits_for_switch");
            co_await changed_.wait_until(clock, latest);
            continue;
        }
        const WriterPtr ledger = current_;
        const std::uint64_t switches = switches_;
        const std::shared_ptr<LedgerWriter::Proof> proof = ledger->prove();
        const auto is_valid = [&] { return switches == switches_ || MR_MUTANT("ledger.proof_in_switch"); };
        while (!is_over() && clock.now() < latest && is_valid()) {
            // A committed entry that was sent after the call began is also proof.
            if (next_ > sent_before || ledger->proven(*proof)) co_return true;
            co_await changed_.wait_until(clock, latest);
        }
    }
    co_return false;
}

Task<Result<void>> LedgerLog::ask_record(RecordKeeper::Call call, std::chrono::nanoseconds max_wait) {
    const auto answer = std::make_shared<OneShot<Result<void>>>();
    context_.watch.spawn([answer, keeper = keeper_, call = std::move(call), max_wait]() mutable -> Task<void> {
        answer->set(co_await keeper->call(std::move(call), max_wait));
    });
    Clock& clock = context_.runtime.clock;
    auto in_time = co_await answer->wait_until(clock, clock.now() + max_wait);
    if (!in_time) co_return Error{ErrorCode::kUnavailable, "ZooKeeper does not answer", Fate::kUnknown};
    co_return std::move(*in_time);
}

Task<void> LedgerLog::close() {
    Clock& clock = context_.runtime.clock;
    closing_ = true;
    roll_.notify_all();
    const MonotonicTime latest = clock.now() + kCloseTimeout;
    const auto busy = [this] { return !sent_.empty() || !waiting_.empty() || rolling_; };
    while (!is_over() && busy() && clock.now() < latest) co_await changed_.wait_until(clock, latest);
    if (!is_over() && current_ && !rolling_) co_await finish_record();
    fail({ErrorCode::kClosed, "the log is closed"});
    reader_.close();
    ticker_ = nullptr;
    co_await gate_.close();
    lease_ = nullptr;
}

// Records the log's end, so that the next owner has nothing to recover.
Task<void> LedgerLog::finish_record() {
    switching_ = true;  // commit nothing more, whatever the outcome
    ++switches_;
    const EntryId last{entry_of(next_).number() - 1};
    const Result<void> finished = co_await ask_record(
        [last, bytes = counted_bytes_, next = next_](OwnedRecord& record) { return record.finish(last, bytes, next); },
        kCloseTimeout);
    if (!finished)
        MR_LOG_INFO("log is left open for its next owner", {"log", id_.number()}, {"reason", finished.error()});
}

}  // namespace millrace::ledger
