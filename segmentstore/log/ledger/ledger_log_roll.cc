// SPDX-License-Identifier: Apache-2.0
//
// Starts a log's first ledger after a takeover, and rolls over to later ones.
#include <algorithm>
#include <utility>

#include "common/base/check.h"
#include "common/base/text.h"
#include "common/base/transient.h"
#include "common/runtime/mutant.h"
#include "common/runtime/rare.h"
#include "common/telemetry/log.h"
#include "segmentstore/log/ledger/ledger_log.h"

namespace millrace::ledger {

namespace {

using namespace std::chrono_literals;

constexpr std::chrono::milliseconds kRollRetry = 500ms;
// How often a waiting takeover checks that it still owns the log.
constexpr std::chrono::seconds kProofOfClaim = 2s;
// While old ledgers lack copies, the log asks this often to be truncated.
constexpr std::chrono::seconds kShedEvery = 5s;
// While an erasure waits for old ledgers to go, the log asks this often to be truncated.
constexpr std::chrono::seconds kEraseRequestEvery = 1s;
// A bookie that stays short of space must not make the log roll all the time.
constexpr std::chrono::seconds kPinningAge = 2s;
// An owner whose ledger is fenced waits this long for ZooKeeper to name the process that fenced it.
constexpr std::chrono::seconds kFencedTimeout = 2s;
// The polling interval for conditions without a signal, such as how long a member has been unreachable.
constexpr std::chrono::milliseconds kLook = 100ms;

}  // namespace

Task<void> LedgerLog::pause(std::chrono::nanoseconds duration) {
    Clock& clock = context_.runtime.clock;
    const MonotonicTime end = clock.now() + duration;
    while (!is_over() && clock.now() < end) co_await changed_.wait_until(clock, end);
}

LedgerLog::WriterPtr LedgerLog::make_writer(const LedgerRun& run) {
    LedgerWriter::Events events{.changed =
                                    [this] {
                                        count_entries();
                                        if (!rolling_ && !reason_to_roll().empty()) roll_.notify_all();
                                    },
                                .fenced = [this] { ledger_fenced(); },
                                .still_owner = [this] { return still_owner(); }};
    return std::make_shared<LedgerWriter>(context_.runtime.clock, context_.watch, context_.options.cluster, id_, run,
                                          std::move(events));
}

Task<Result<void>> LedgerLog::begin_ledger(bool is_prepared) {
    Clock& clock = context_.runtime.clock;
    const std::uint32_t quorum = context_.options.ack_quorum;
    if (!is_prepared) {
        std::vector<BookieId> members = co_await context_.watch.choose_reachable(context_.options.copies, quorum);
        if (members.size() < quorum) co_return Error{ErrorCode::kUnavailable, "there are too few bookies"};
        MR_CO_TRY_VOID(co_await keeper_->call(
            [members = std::move(members), quorum](OwnedRecord& record) { return record.prepare(members, quorum); }));
    }
    if (is_over() || !keeper_->record().prepared) co_return closed_error();
    const WriterPtr writer = make_writer(*keeper_->record().prepared);
    next_ledger_ = writer;
    writer->start();
    // Give up quickly on an unreachable member, but wait longer for a slow one.
    const MonotonicTime latest = clock.now() + context_.options.member_timeout;
    while (!is_over() && !writer->ready() && writer->gone(BookieWatch::kAnswerTime).empty() && clock.now() < latest)
        co_await changed_.wait_until(clock, clock.now() + kLook);
    if (is_over()) co_return closed_error();
    if (writer->ready()) {
        if (!std::exchange(has_begun_ledger_, true)) stepped_at_ = clock.now();
        co_return ok();
    }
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

Task<bool> LedgerLog::copy_forward(std::vector<Entry> entries) {
    const WriterPtr writer = next_ledger_;
    Clock& clock = context_.runtime.clock;
    EntryId last = kMarkEntry;
    for (Entry& entry : entries) last = writer->add(std::move(entry.payload), kMarkEntry);
    const std::size_t spare = writer->run().members.size() - writer->run().ack_quorum;
    const auto all_confirmed = [&] {
        for (EntryId entry = kFirstEntry; entry <= last; entry = millrace::next(entry))
            if (!writer->confirmed(entry)) return false;
        return true;
    };
    while (!is_over() && !all_confirmed() && !MR_MUTANT("ledger.copy_not_awaited")) {
        if (writer->gone(context_.options.member_timeout).size() > spare) co_return false;
        co_await changed_.wait_until(clock, clock.now() + kLook);
    }
    co_return !is_over();
}

Task<Result<void>> LedgerLog::recover() {
    MR_CO_TRY(const Gate::Pass pass, gate_.enter());
    log::Index first = keeper_->record().end.value_or(keeper_->record().first_needed);
    LedgerTail tail{.last = kNoEntry};
    // Write the new ledger's header in parallel with fencing the old ledger.
    const auto begun = std::make_shared<OneShot<Result<void>>>();
    gate_.spawn(context_.runtime.executor, [this, begun]() -> Task<void> { begun->set(co_await begin_ledger(true)); });
    if (keeper_->record().has_current() || accepts_loss())
        gate_.spawn(context_.runtime.executor, [this] { return end_if_overtaken(); });
    if (keeper_->record().has_current()) {
        const LedgerRun old = keeper_->record().ledgers.back();
        tail_ = std::make_shared<TailReader>(context_.runtime.clock, context_.watch, context_.options.accepted_loss,
                                             context_.options.cluster, id_, old);
        Result<LedgerTail> read = co_await tail_->read();
        if (!read) co_return is_over() ? closed_error() : read.error();
        tail = std::move(*read);
        first =
            log::Index{old.first.number() + static_cast<std::uint64_t>(tail.last.number() + 1 - kFirstEntry.number())};
    }
    const bool searches = accepts_loss() && !is_over() && !MR_MUTANT("ledger.gaps_ignored");
    std::uint64_t dropped = 0;
    if (searches) {
        MR_CO_TRY(const log::Index gap, co_await find_gap(first));
        if (gap < first) {
            dropped = first.number() - gap.number() + std::exchange(tail.entries, {}).size();
            tail.last = EntryId{tail.last.number() - static_cast<std::int64_t>(first.number() - gap.number())};
            first = gap;
        }
    }
    // The remaining members may end before the truncation. New entries must not get indexes that nobody replays.
    const log::Index first_needed = keeper_->record().first_needed;
    if (first.number() + tail.entries.size() < first_needed.number() && !MR_MUTANT("ledger.ends_before_truncation")) {
        first = first_needed;
        tail.entries.clear();
    }
    Result<void> ready = co_await begun->wait();
    while (!is_over()) {
        if (ready && !co_await copy_forward(tail.entries))
            ready = Error{ErrorCode::kUnavailable, "the new ledger has no quorum"};
        if (ready) break;
        if (!ready.error().is(ErrorCode::kUnavailable)) co_return ready;
        if (next_ledger_) std::exchange(next_ledger_, nullptr)->stop();
        co_await pause(kRollRetry);
        if (!is_over()) ready = co_await begin_ledger(false);
    }
    if (is_over()) co_return closed_error();
    const bool loses = dropped > 0 || tail.may_lack_entries;
    has_lost_tail_ = loses || keeper_->record().lost_tail;
    if (loses) MR_CO_TRY_VOID(co_await record_loss());
    stepped_at_ = context_.runtime.clock.now();
    // Expose no entry until the switch is known to have succeeded.
    Result<void> switched = co_await switch_ledgers(tail.last, tail.ledger_bytes, first);
    while (!is_over() && !switched && switched.error().is(ErrorCode::kUnavailable)) {
        co_await pause(kRollRetry);
        if (!is_over()) switched = co_await switch_ledgers(tail.last, tail.ledger_bytes, first);
    }
    if (is_over()) co_return closed_error();
    if (!switched) co_return switched;
    next_ = log::Index{first.number() + tail.entries.size()};
    make_current(first);
    for (const Entry& entry : tail.entries)
        for (const Bytes& piece : entry.payload) counted_bytes_ += piece.size();
    tail_ = nullptr;
    if (!searches) unsearched_end_ = next_;
    if (loses) report_loss(dropped);
    ticker_ = context_.watch.every_tick([this] { look(); });
    gate_.spawn(context_.runtime.executor, [this] { return roll_loop(); });
    MR_LOG_INFO("log taken over", {"log", id_.number()}, {"epoch", epoch_.number()}, {"next", next_.number()},
                {"moved", tail.entries.size()}, {"ledger", current_->run().id.number()});
    co_return ok();
}

bool LedgerLog::accepts_loss() const {
    return context_.options.accepted_loss != nullptr && context_.options.accepted_loss->covers(id_);
}

Task<Result<log::Index>> LedgerLog::find_gap(log::Index end) {
    const LogRecord& record = keeper_->record();
    gaps_.emplace(context_.runtime.clock, context_.watch, *context_.options.accepted_loss, id_, record.ledgers);
    const Result<log::Index> gap = co_await gaps_->find(record.first_needed, end);
    gaps_.reset();
    if (is_over()) co_return closed_error();
    co_return gap;
}

// After the switch the log looks whole, and this owner may die before its container has acted on the loss.
Task<Result<void>> LedgerLog::record_loss() {
    if (!context_.options.accepted_loss->may_be_recorded()) co_return ok();
    while (!is_over()) {
        const Result<void> noted = co_await keeper_->call([](OwnedRecord& record) { return record.note_lost_tail(); });
        if (is_over()) break;
        if (noted || !noted.error().is(ErrorCode::kUnavailable)) co_return noted;
        co_await pause(kRollRetry);
    }
    co_return closed_error();
}

void LedgerLog::report_loss(std::uint64_t dropped) {
    MR_PROBE("ledger.loss_accepted");
    MR_LOG_WARN("log ends where the remaining disks end; any later events are lost", {"log", id_.number()},
                {"next", next_.number()}, {"dropped", dropped});
    context_.options.accepted_loss->note_loss(id_, dropped);
}

// A faster takeover may already have deleted the old ledger. We would then wait forever for its members' answers.
Task<void> LedgerLog::end_if_overtaken() {
    while (!current_ && !is_over()) {
        co_await pause(kProofOfClaim);
        if (current_ || is_over()) co_return;
        const Result<void> owner =
            co_await ask_record([](OwnedRecord& record) { return record.confirm(); }, kProofOfClaim);
        if (!owner && owner.error().is(ErrorCode::kFenced)) fail(owner.error());
    }
}

std::string LedgerLog::trouble() const {
    if (gaps_) return gaps_->trouble();
    if (tail_) return tail_->trouble();
    if (const auto place = unreadable_ && unsearched_end_ == next_ && !is_over() ? find(*unreadable_) : std::nullopt) {
        return "log " + to_string(id_) + " needs entry " + to_string(place->entry) + " of ledger " +
               to_string(place->run.id) + " from one of " + join(place->run.members, ", ") + ". " + kWayOutOfLoss;
    }
    if (!stalled_ || is_over()) return "";
    const std::string name = "log " + to_string(id_);
    if (switching_) return name + " waits for ZooKeeper while it moves to another ledger";
    return name + " needs " + std::to_string(current_->run().ack_quorum) +
           " bookies to answer; missing: " + context_.watch.missing();
}

void LedgerLog::abandon() { fail({ErrorCode::kClosed, "the takeover was given up"}); }

Task<Result<void>> LedgerLog::switch_ledgers(EntryId last, std::uint64_t ledger_bytes, log::Index first) {
    switching_ = true;
    ++switches_;
    Result<void> switched = co_await keeper_->call([last, ledger_bytes, first](OwnedRecord& record) {
        return record.switch_to_prepared(last, ledger_bytes, first);
    });
    switching_ = false;
    co_return switched;
}

void LedgerLog::make_current(log::Index first) {
    if (current_) {
        current_->retire();
        ended_bytes_[current_->run().id] = counted_bytes_;
    } else {
        inherited_end_ = first;
    }
    current_ = std::exchange(next_ledger_, nullptr);
    current_first_ = first;
    current_since_ = context_.runtime.clock.now();
    counted_bytes_ = kEmptyLedgerBytes;
    roll_request_.clear();
    const std::size_t ledgers = keeper_->record().ledgers.size();
    if ((ledgers >= kLedgersMax / 2 || is_shedding()) && context_.options.wants_truncation)
        context_.options.wants_truncation(id_);
}

std::string LedgerLog::reason_to_roll() const {
    if (is_over() || closing_ || !current_) return "";
    const LedgerLogsOptions& options = context_.options;
    const std::vector<BookieId> gone = current_->gone(options.member_timeout);
    if (!gone.empty()) return "bookie " + gone.front() + " is gone";
    if (keeper_->record().ledgers.size() + 1 >= kLedgersMax) return "";
    if (!roll_request_.empty()) return roll_request_;
    // Bookies keep a prepared ledger, and the journal files that hold it, until another roll replaces it.
    if (keeper_->record().prepared) return "an earlier attempt failed";
    if (context_.watch.sound(options.copies) > current_->run().members.size())
        return "more bookies are available again";
    if (next_ == current_first_) return "";
    if (current_first_ < erase_before_ && !MR_MUTANT("ledger.erasure_keeps_current")) return "old entries are erased";
    if (current_first_ < shed_before_) return "the ledgers of all logs are large";
    if (counted_bytes_ >= options.ledger_bytes_max) return "the ledger is large";
    if (context_.runtime.clock.now() - current_since_ >= options.ledger_age_max) return "the ledger is old";
    if (MR_RARE("ledger.rolls_early")) return "the simulation forced it";
    return "";
}

std::string LedgerLog::request_to_roll() const {
    if (!current_) return "";
    // A ledger that began while a bookie was away may have no member to spare. Its appends would otherwise wait for
    // two timeouts: one ends the silent connection, and the other declares the member gone.
    const bool is_stalled = stalled_ && !MR_MUTANT("ledger.stall_waits_for_timeouts");
    for (const BookieId& bookie : current_->run().members) {
        if (context_.watch.can_leave(bookie, context_.options.ack_quorum)) return "bookie " + bookie + " retires";
        if (is_stalled && context_.watch.can_replace(bookie, context_.options.ack_quorum))
            return "appends wait, and bookie " + bookie + " is not registered as writable";
    }
    if (context_.watch.can_spread_better(current_->run().members) && !MR_MUTANT("ledger.crowded_stays_current"))
        return "its copies can lie in more zones";
    const bool is_young = context_.runtime.clock.now() - current_since_ < kPinningAge;
    return !is_young && context_.watch.is_pinning(current_->run().id) ? "a bookie needs the ledger's space" : "";
}

Task<void> LedgerLog::roll_loop() {
    while (!is_over() && !closing_) {
        const std::string reason = reason_to_roll();
        if (reason.empty()) {
            co_await roll_.wait();
            continue;
        }
        rolling_ = true;
        const Result<void> rolled = co_await roll();
        rolling_ = false;
        changed_.notify_all();
        if (is_over()) co_return;
        if (rolled) {
            MR_LOG_INFO("log continues in another ledger", {"log", id_.number()},
                        {"ledger", current_->run().id.number()}, {"members", current_->run().members.size()},
                        {"reason", reason});
        } else if (is_transient(rolled.error())) {
            co_await pause(kRollRetry);
        } else {
            fail(rolled.error());
        }
    }
}

Task<Result<void>> LedgerLog::roll() {
    for (const BookieId& bookie : current_->gone(context_.options.member_timeout))
        context_.watch.suspect(bookie, "it does not answer");
    MR_CO_TRY_VOID(co_await begin_ledger(false));
    co_await keeper_->idle();
    if (is_over() || closing_) co_return closed_error();
    // Do not suspend between here and the request, or more entries could commit. Committed entries stay in the old
    // ledger; the rest move to the new one.
    const log::Index first = next_;
    for (const AppendPtr& append : sent_) next_ledger_->add(append->body, kMarkEntry);
    const Result<void> switched = co_await switch_ledgers(EntryId{entry_of(first).number() - 1}, counted_bytes_, first);
    if (is_over()) co_return closed_error();
    if (switched) {
        make_current(first);
    } else if (switched.error().is(ErrorCode::kUnavailable)) {
        // Continue in the old ledger. Abandon the new one, because its entry ids are already used.
        MR_PROBE("ledger.switch_not_applied");
        std::exchange(next_ledger_, nullptr)->stop();
        for (std::size_t i = 0; i < sent_.size(); ++i)
            if (entry_of(log::Index{next_.number() + i}) >= current_->next())
                current_->add(sent_[i]->body, EntryId{entry_of(next_).number() - 1});
    } else {
        fail(switched.error());
    }
    count_entries();
    co_return switched;
}

std::size_t LedgerLog::healthy_members(const LedgerRun& run) const {
    return static_cast<std::size_t>(std::ranges::count_if(run.members, [&](const BookieId& one) {
        return !context_.watch.is_suspect(one) && !audit_->lacks(run.id, one);
    }));
}

bool LedgerLog::lacks_copies() const {
    if (is_over()) return false;
    if (current_ && !current_->gone(0s).empty()) return true;
    return std::ranges::any_of(keeper_->record().ledgers,
                               [this](const LedgerRun& run) { return healthy_members(run) < context_.options.copies; });
}

bool LedgerLog::is_unspread() const {
    return !is_over() && std::ranges::any_of(keeper_->record().ledgers, [this](const LedgerRun& run) {
        return context_.watch.crowding(run.members).most >= run.ack_quorum;
    });
}

bool LedgerLog::has_member(const std::function<bool(const BookieId&)>& matches) const {
    const LogRecord& record = keeper_->record();
    const auto in = [&](const LedgerRun& run) { return std::ranges::any_of(run.members, matches); };
    return std::ranges::any_of(record.ledgers, in) || (record.prepared && in(*record.prepared));
}

// We never re-replicate a ledger. Instead we ask to move its entries to long-term storage and then delete it.
void LedgerLog::shed_weak_ledgers() {
    const MonotonicTime now = context_.runtime.clock.now();
    if (is_over() || !context_.options.wants_truncation || now < next_shedding_) return;
    const bool has_weak_ledger = std::ranges::any_of(keeper_->record().ledgers, [this](const LedgerRun& run) {
        const std::size_t wanted = std::max(run.members.size(), current_->run().members.size());
        if (run.id == current_->run().id) return false;
        if (healthy_members(run) < wanted) return true;
        return context_.watch.crowding(run.members) > context_.watch.crowding(current_->run().members) &&
               !MR_MUTANT("ledger.crowded_not_shed");
    });
    if (!has_weak_ledger) return;
    next_shedding_ = now + kShedEvery;
    context_.options.wants_truncation(id_);
}

void LedgerLog::erase() {
    erase_before_ = next_;
    erasure_timer_.restart(context_.runtime.clock.now());
}

// A log that has failed keeps its old ledgers, so it never finishes.
bool LedgerLog::is_erasing() const { return has_ledger_before(erase_before_); }

bool LedgerLog::has_ledger_before(log::Index index) const {
    const std::vector<LedgerRun>& ledgers = keeper_->record().ledgers;
    return !ledgers.empty() && ledgers.front().first < index;
}

std::uint64_t LedgerLog::held_bytes() {
    if (!current_ || is_over()) return 0;
    std::erase_if(ended_bytes_, [this](const auto& one) {
        return !std::ranges::binary_search(keeper_->record().ledgers, one.first, {}, &LedgerRun::id);
    });
    std::uint64_t bytes = counted_bytes_;
    for (const auto& [ledger, its_bytes] : ended_bytes_) bytes += its_bytes;
    return bytes;
}

// A truncation deletes only ledgers that have ended, so the request follows the roll.
void LedgerLog::shed_erased_ledgers() {
    const MonotonicTime now = context_.runtime.clock.now();
    if (now >= erasure_timer_.due()) erase();
    if (is_over() || !is_erasing() || current_first_ < erase_before_ || now < next_erasure_request_) return;
    next_erasure_request_ = now + kEraseRequestEvery;
    if (context_.options.wants_truncation) context_.options.wants_truncation(id_);
}

void LedgerLog::look() {
    stalled_ = !sent_.empty() && next_ == std::exchange(next_at_last_check_, next_);
    if (current_) current_->look();
    if (next_ledger_) next_ledger_->look();
    reader_.look();
    if (!is_over()) audit_->look(keeper_->record());
    roll_request_ = request_to_roll();
    const bool crowds = std::ranges::any_of(keeper_->record().ledgers, [this](const LedgerRun& run) {
        return run.id != current_->run().id && context_.watch.is_pinning(run.id);
    });
    const bool sheds = is_shedding() && current_first_ >= shed_before_;
    if ((crowds || sheds) && !is_over() && context_.options.wants_truncation) context_.options.wants_truncation(id_);
    shed_weak_ledgers();
    shed_erased_ledgers();
    if (!rolling_ && !reason_to_roll().empty()) roll_.notify_all();
}

void LedgerLog::ledger_fenced() {
    if (std::exchange(asking_who_fenced_, true)) return;
    gate_.spawn(context_.runtime.executor, [this] { return find_out_who_fenced(); });
}

Task<void> LedgerLog::find_out_who_fenced() {
    const Deadline max_wait = Deadline::after(context_.runtime.clock, kFencedTimeout);
    while (!is_over()) {
        const Result<void> owner =
            co_await ask_record([](OwnedRecord& record) { return record.confirm(); }, kFencedTimeout);
        if (is_over()) co_return;
        if (owner) {
            const std::string ledger = current_ ? to_string(current_->run().id) : "of its own";
            co_return fail(
                {ErrorCode::kFailedPrecondition,
                 "another program fenced ledger " + ledger + " of log " + to_string(id_) +
                     ", which belongs to Millrace alone. Switch BookKeeper's auto-recovery off, and let nothing else "
                     "open the ledger; then open the container again"});
        }
        if (!owner.error().is(ErrorCode::kUnavailable)) co_return fail(owner.error());
        // Assume a takeover. Even if a tool fenced the ledger, it takes no more entries, so writers should move on.
        if (max_wait.passed(context_.runtime.clock))
            co_return fail({ErrorCode::kFenced, "another process fenced log " + to_string(id_)});
        co_await pause(kRollRetry);
    }
}

// Part of the check of a reconnected member. If ZooKeeper is unreachable, the other parts suffice.
Task<bool> LedgerLog::still_owner() {
    const auto pass = gate_.enter();
    if (!pass || is_over()) co_return false;
    const Result<void> owner =
        co_await ask_record([](OwnedRecord& record) { return record.confirm(); }, BookieWatch::kAnswerTime);
    if (is_over()) co_return false;
    if (owner || !owner.error().is(ErrorCode::kFenced)) co_return true;
    fail(owner.error());
    co_return false;
}

}  // namespace millrace::ledger
