// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/log/ledger/ledger_appender.h"

#include <string>
#include <utility>

#include "common/base/check.h"
#include "common/runtime/mutant.h"
#include "common/runtime/rare.h"

namespace millrace::ledger {

namespace {

// A proof of ownership resends the newest entry. Above this size, asking ZooKeeper is cheaper.
constexpr std::size_t kProofBytesMax = 16 * 1024;
// The polling interval for conditions without a signal, such as how long a member has been unreachable.
constexpr std::chrono::milliseconds kLook{100};
// A container with a backlog sends its next entry as soon as one is committed, so this pause shows that it has none.
constexpr std::chrono::milliseconds kDrainedAfter{20};

}  // namespace

Error closed_log(ContainerId log, const std::optional<Error>& failure) {
    if (!failure) return {ErrorCode::kClosed, "log " + to_string(log) + " is closing"};
    if (failure->is(ErrorCode::kFenced)) return *failure;
    return {ErrorCode::kClosed, "log " + to_string(log) + " is closed: " + failure->detail()};
}

EntryId LedgerAppender::entry_of(log::Index index) const {
    return EntryId{static_cast<std::int64_t>(index.number() - current_first_.number()) + kFirstEntry.number()};
}

Task<Result<log::Index>> LedgerAppender::append(std::vector<Bytes> body) {
    MR_CO_TRY(const Gate::Pass pass, gate_.enter());
    if (is_over() || closing_) co_return closed_error();
    const auto append = std::make_shared<Append>();
    for (const Bytes& piece : body) append->bytes += piece.size();
    if (append->bytes == 0 || append->bytes > log::DurableLog::kMaxEntryBytes)
        co_return Error{ErrorCode::kTooLarge,
                        "an entry of " + std::to_string(append->bytes) + " B; 1 B to 1 MiB are possible"};
    append->body = std::move(body);
    append->purpose = purpose_of_next_entry();
    if (sent_.empty()) busy_since_ = context_.runtime.clock.now();
    waiting_.push_back(append);
    send_waiting();
    co_return co_await append->done.wait();
}

// While the bookies lack room, the container admits only operations that free space. The events that it had admitted
// before could be more than a bookie's reserve, so they must not use it.
Purpose LedgerAppender::purpose_of_next_entry() {
    makes_room_ = context_.options.lacks_room() &&
                  (makes_room_ || (sent_.empty() && committed_at() + kDrainedAfter <= context_.runtime.clock.now()));
    return makes_room_ ? Purpose::kMakesRoom : Purpose::kOrdinary;
}

void LedgerAppender::send_waiting() {
    const std::size_t window = MR_MUTANT("ledger.window_ignored") ? 4 * kWindow : kWindow;
    while (!waiting_.empty() && sent_.size() < window) {
        const log::Index index{next_ + sent_.size()};
        sent_.push_back(std::move(waiting_.front()));
        waiting_.pop_front();
        if (switching_) {
            next_ledger_->add(sent_.back()->body, kMarkEntry, sent_.back()->purpose);
        } else {
            const EntryId entry = current_->add(sent_.back()->body, last_counted(), sent_.back()->purpose);
            MR_CHECK(entry == entry_of(index));
        }
    }
    is_busy_.store(!sent_.empty(), std::memory_order_release);
}

void LedgerAppender::count_entries() {
    if (is_over() || !current_) return;
    if (!switching_ || MR_MUTANT("ledger.switch_counts_old")) {
        if (MR_MUTANT("ledger.ack_out_of_order"))
            for (std::size_t i = 0; i < sent_.size(); ++i)
                if (const log::Index index{next_ + i}; current_->confirmed(entry_of(index))) sent_[i]->done.set(index);
        while (!sent_.empty() && current_->confirmed(entry_of(next()))) {
            const AppendPtr append = std::move(sent_.front());
            sent_.pop_front();
            counted_bytes_ += append->bytes;
            committed_at_ = context_.runtime.clock.now();
            append->done.set(log::Index{next_++});
        }
        send_waiting();
    }
    changed_.notify_all();
    events_.changed();
}

Task<Result<void>> LedgerAppender::confirm_ownership() {
    MR_CO_TRY(const Gate::Pass pass, gate_.enter());
    if (is_over()) co_return closed_error();
    const log::Index sent_before{next_ + sent_.size()};
    bool bookies_first = current_->proof_bytes() <= kProofBytesMax;
    if (!bookies_first) bookies_first = co_await events_.is_record_busy();
    if (is_over()) co_return closed_error();
    if (bookies_first) {
        const bool proven = co_await proven_by_bookies(sent_before, context_.runtime.clock.now() + kProofTimeout);
        if (is_over()) co_return closed_error();
        if (proven) co_return ok();
    }
    Result<void> confirmed = co_await events_.confirm_record(kProofTimeout);
    if (is_over()) co_return closed_error();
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
Task<bool> LedgerAppender::proven_by_bookies(log::Index sent_before, MonotonicTime latest) {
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
            if (next() > sent_before || ledger->proven(*proof)) co_return true;
            co_await changed_.wait_until(clock, latest);
        }
    }
    co_return false;
}

// Part of the check of a reconnected member. If ZooKeeper is unreachable, the other parts suffice.
Task<bool> LedgerAppender::still_owner() {
    const auto pass = gate_.enter();
    if (!pass || is_over()) co_return false;
    (void)co_await events_.confirm_record(BookieWatch::kAnswerTime);
    co_return !is_over();
}

Task<Result<void>> LedgerAppender::begin_ledger(LedgerRun run) {
    if (is_over()) co_return closed_error();
    Clock& clock = context_.runtime.clock;
    LedgerWriter::Events events{.changed = [this] { count_entries(); },
                                .fenced = events_.fenced,
                                .still_owner = [this] { return still_owner(); }};
    const auto writer = std::make_shared<LedgerWriter>(clock, context_.watch, context_.options.cluster, id_,
                                                       std::move(run), std::move(events));
    next_ledger_ = writer;
    writer->start();
    // Give up quickly on an unreachable member, but wait longer for a slow one.
    const MonotonicTime latest = clock.now() + context_.options.member_timeout;
    while (!is_over() && !writer->ready() && writer->gone(BookieWatch::kAnswerTime).empty() && clock.now() < latest)
        co_await changed_.wait_until(clock, clock.now() + kLook);
    if (is_over()) co_return closed_error();
    if (writer->ready()) co_return ok();
    MR_PROBE("ledger.header_refused");
    std::string missing;
    for (const BookieId& bookie : writer->without_header()) {
        context_.watch.suspect(bookie, "it did not take the header of a new ledger");
        missing += " " + bookie;
    }
    writer->stop();
    next_ledger_ = nullptr;
    co_return Error{ErrorCode::kUnavailable, "no answer from bookie" + missing};
}

Task<bool> LedgerAppender::copy_forward(std::vector<Entry> entries) {
    if (is_over()) co_return false;
    const WriterPtr writer = next_ledger_;
    Clock& clock = context_.runtime.clock;
    EntryId last = kMarkEntry;
    const Purpose purpose = purpose_of_next_entry();
    for (Entry& entry : entries) last = writer->add(std::move(entry.payload), kMarkEntry, purpose);
    const std::size_t spare = writer->run().members.size() - writer->run().ack_quorum;
    const auto all_confirmed = [&] {
        for (EntryId entry = kFirstEntry; entry <= last; entry = millrace::next(entry))
            if (!writer->confirmed(entry)) return false;
        return true;
    };
    while (!is_over() && !all_confirmed() && !MR_MUTANT("ledger.copy_not_awaited")) {
        if (writer->gone(context_.options.member_timeout).size() > spare) {
            std::exchange(next_ledger_, nullptr)->stop();
            co_return false;
        }
        co_await changed_.wait_until(clock, clock.now() + kLook);
    }
    co_return !is_over();
}

// Committed entries stay in the old ledger; the rest move to the new one.
LedgerAppender::End LedgerAppender::pause(bool moves_on) {
    switching_ = true;
    ++switches_;
    if (moves_on)
        for (const AppendPtr& append : sent_) next_ledger_->add(append->body, kMarkEntry, append->purpose);
    return {last_counted(), counted_bytes_, next()};
}

void LedgerAppender::make_current(log::Index first, const std::vector<Entry>& copied) {
    if (is_over()) return;
    if (current_) current_->retire();
    current_ = std::exchange(next_ledger_, nullptr);
    current_first_ = first;
    next_ = first.number() + copied.size();
    counted_bytes_ = kEmptyLedgerBytes;
    for (const Entry& entry : copied)
        for (const Bytes& piece : entry.payload) counted_bytes_ += piece.size();
    switching_ = false;
    count_entries();
}

// Abandons the next ledger, because its entry ids are already used.
void LedgerAppender::stay() {
    std::exchange(next_ledger_, nullptr)->stop();
    for (std::size_t i = 0; i < sent_.size(); ++i)
        if (entry_of(log::Index{next_ + i}) >= current_->next())
            current_->add(sent_[i]->body, last_counted(), sent_[i]->purpose);
    switching_ = false;
    count_entries();
}

LedgerAppender::Condition LedgerAppender::condition() const {
    if (!current_) return {};
    return {.gone = current_->gone(context_.options.member_timeout),
            .lacks_member = !current_->gone({}).empty(),
            .is_large = counted_bytes_ >= context_.options.ledger_bytes_max,
            .is_refused = !sent_.empty() && current_->is_full()};
}

void LedgerAppender::look() {
    if (current_) current_->look();
    if (next_ledger_) next_ledger_->look();
    if (!is_over()) events_.changed();
}

Task<void> LedgerAppender::drain(MonotonicTime latest) {
    Clock& clock = context_.runtime.clock;
    closing_ = true;
    while (!sent_.empty() && clock.now() < latest) co_await changed_.wait_until(clock, latest);
}

void LedgerAppender::fail(Error error) {
    failure_ = error;
    if (current_) error.is(ErrorCode::kClosed) ? current_->retire() : current_->stop();
    if (next_ledger_) next_ledger_->stop();
    for (const AppendPtr& append : std::exchange(waiting_, {})) append->done.set(error);
    const Error unknown = std::move(error).with_unknown_fate();
    for (const AppendPtr& append : std::exchange(sent_, {})) append->done.set(unknown);
    is_busy_ = false;
    changed_.notify_all();
}

Task<void> LedgerAppender::close() {
    co_await gate_.close();
    current_ = next_ledger_ = nullptr;
}

}  // namespace millrace::ledger
