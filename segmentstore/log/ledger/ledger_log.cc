// SPDX-License-Identifier: Apache-2.0
//
// Reads and truncates a log's entries, serves its appender, and ends the log.
#include "segmentstore/log/ledger/ledger_log.h"

#include <algorithm>
#include <utility>

#include "common/base/check.h"
#include "common/runtime/mutant.h"
#include "common/runtime/rare.h"
#include "common/telemetry/log.h"

namespace millrace::ledger {

LedgerLog::LedgerLog(const LedgerContext& context, const LedgerContext& writing, ContainerId id,
                     std::unique_ptr<OwnedRecord> record, std::shared_ptr<void> lease)
    : context_{context},
      id_{id},
      keeper_{std::make_shared<RecordKeeper>(context.runtime.clock, std::move(record))},
      epoch_{keeper_->record().epoch},
      lease_{std::move(lease)},
      reader_{context.runtime.clock, context.watch, [this](log::Index index) { return find(index); },
              context.options.member_timeout},
      loop_{writing.runtime.executor},
      is_far_{&writing.watch != &context.watch},
      appender_{writing, id, appender_events()} {}

// These run on the appender's loop. All that they send arrives before the result of the appender's close().
LedgerAppender::Events LedgerLog::appender_events() {
    const auto changed = [this, reported = LedgerAppender::Condition{}]() mutable {
        if (!is_far_) return consider_roll();
        LedgerAppender::Condition now = appender_.condition();
        if (now == reported && !MR_RARE("ledger.reports_no_change")) return;
        reported = std::move(now);
        tell(context_.runtime.executor, [this, reported] {
            far_condition_ = reported;
            consider_roll();
        });
    };
    return {
        .changed = changed,
        .fenced = [this] { tell(context_.runtime.executor, [this] { ledger_fenced(); }); },
        .is_record_busy =
            [this] { return ask(context_.runtime.executor, [this]() -> Task<bool> { co_return keeper_->busy(); }); },
        .confirm_record =
            [this](std::chrono::nanoseconds max_wait) {
                return ask(context_.runtime.executor, [this, max_wait] { return confirm_record(max_wait); });
            }};
}

LedgerLog::~LedgerLog() { MR_CHECK(gate_.inside() == 0 && (closing_ || is_over())); }

void LedgerLog::fail(Error error) {
    if (failure_) return;
    if (!error.is(ErrorCode::kClosed))
        MR_LOG_WARN("log ends", {"log", id_.number()}, {"epoch", epoch_.number()}, {"reason", error});
    failure_ = error;
    tell(loop_, [this, error] { appender_.fail(error); });
    if (tail_) tail_->stop();
    if (gaps_) gaps_->stop();
    keeper_->close();
    changed_.notify_all();
    roll_.notify_all();
}

void LedgerLog::give_way(bool ends_reads) {
    fail({ErrorCode::kFenced, "this node has left log " + to_string(id_) + " to another one"});
    if (ends_reads) reader_.close();
}

MonotonicTime LedgerLog::progressed_at() const {
    return std::max({committed_at(), stepped_at_, tail_ ? tail_->learnt_at() : MonotonicTime::min()});
}

std::optional<MonotonicTime> LedgerLog::waiting_since() const {
    if (is_over() || (current_ && !appender_.is_busy() && !unreadable_)) return std::nullopt;
    return std::max(progressed_at(), appender_.busy_since());
}

std::optional<LedgerReader::Place> LedgerLog::find(log::Index index) const {
    const LogRecord& record = keeper_->record();
    if (index < record.first_needed || index >= next()) return std::nullopt;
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
        if (body.error().is(ErrorCode::kUnavailable) && unsearched_end_ == next()) {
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
    if (first_needed < first() || first_needed > next())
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

Task<Result<void>> LedgerLog::confirm_from_main() {
    MR_CO_TRY(const Gate::Pass pass, gate_.enter());
    co_return co_await ask(loop_, [this] { return appender_.confirm_ownership(); });
}

Task<Result<void>> LedgerLog::confirm_record(std::chrono::nanoseconds max_wait) {
    if (is_over()) co_return closed_error();
    Result<void> owner = co_await ask_record([](OwnedRecord& record) { return record.confirm(); }, max_wait);
    if (!owner && owner.error().is(ErrorCode::kFenced)) fail(owner.error());
    co_return owner;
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
    (void)co_await ask(loop_, [&]() -> Task<bool> {
        co_await appender_.drain(latest);
        co_return true;
    });
    while (!is_over() && rolling_ && clock.now() < latest) co_await changed_.wait_until(clock, latest);
    if (!is_over() && current_ && !rolling_) co_await finish_record();
    fail({ErrorCode::kClosed, "the log is closed"});
    reader_.close();
    ticker_ = nullptr;
    co_await gate_.close();
    (void)co_await ask(loop_, [this]() -> Task<bool> {
        co_await appender_.close();
        co_return true;
    });
    lease_ = nullptr;
}

// Records the log's end, so that the next owner has nothing to recover.
Task<void> LedgerLog::finish_record() {
    // Commit nothing more, whatever the outcome.
    const LedgerAppender::End end = co_await pause_appender(false);
    const Result<void> finished = co_await ask_record(
        [end](OwnedRecord& record) { return record.finish(end.last, end.bytes, end.next); }, kCloseTimeout);
    if (!finished)
        MR_LOG_INFO("log is left open for its next owner", {"log", id_.number()}, {"reason", finished.error()});
}

}  // namespace millrace::ledger
