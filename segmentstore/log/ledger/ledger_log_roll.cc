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
// A takeover copies the last entries of an open ledger. While the bookies lack room, a log ends a ledger of this size,
// so that a restart takes little of their reserve.
constexpr std::uint64_t kOpenBytesWhenShort = 256 * 1024;
constexpr std::chrono::milliseconds kTurnLook = 10ms;
// An owner whose ledger is fenced waits this long for ZooKeeper to name the process that fenced it.
constexpr std::chrono::seconds kFencedTimeout = 2s;

}  // namespace

Task<void> LedgerLog::pause(std::chrono::nanoseconds duration) {
    Clock& clock = context_.runtime.clock;
    const MonotonicTime end = clock.now() + duration;
    while (!is_over() && clock.now() < end) co_await changed_.wait_until(clock, end);
}

Task<Result<void>> LedgerLog::begin_ledger(bool is_prepared) {
    const std::uint32_t quorum = context_.options.ack_quorum;
    if (!is_prepared) {
        std::vector<BookieId> members = co_await context_.watch.choose_reachable(context_.options.copies, quorum);
        if (members.size() < quorum) co_return Error{ErrorCode::kUnavailable, "there are too few bookies"};
        MR_CO_TRY_VOID(co_await keeper_->call(
            [members = std::move(members), quorum](OwnedRecord& record) { return record.prepare(members, quorum); }));
    }
    if (is_over() || !keeper_->record().prepared) co_return closed_error();
    const LedgerRun run = *keeper_->record().prepared;
    const Result<void> begun = co_await ask(loop_, [&] { return appender_.begin_ledger(run); });
    if (is_over()) co_return closed_error();
    if (begun && !std::exchange(has_begun_ledger_, true)) stepped_at_ = context_.runtime.clock.now();
    co_return begun;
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
    std::shared_ptr<void> turn;
    while (!is_over()) {
        if (ready) {
            turn = co_await take_turn_to_copy(tail);
            if (is_over()) break;
            if (!co_await ask(loop_, [&] { return appender_.copy_forward(tail.entries); }))
                ready = Error{ErrorCode::kUnavailable, "the new ledger has no quorum"};
        }
        if (ready) break;
        turn = nullptr;
        if (!ready.error().is(ErrorCode::kUnavailable)) co_return ready;
        co_await pause(kRollRetry);
        if (!is_over()) ready = co_await begin_ledger(false);
    }
    if (is_over()) co_return closed_error();
    const bool loses = dropped > 0 || tail.may_lack_entries;
    has_lost_tail_ = loses || keeper_->record().lost_tail;
    if (loses) MR_CO_TRY_VOID(co_await record_loss());
    stepped_at_ = context_.runtime.clock.now();
    // Expose no entry until the switch is known to have succeeded.
    const auto switch_ledgers = [&](OwnedRecord& record) {
        return record.switch_to_prepared(tail.last, tail.ledger_bytes, first);
    };
    Result<void> switched = co_await keeper_->call(switch_ledgers);
    while (!is_over() && !switched && switched.error().is(ErrorCode::kUnavailable)) {
        co_await pause(kRollRetry);
        if (!is_over()) switched = co_await keeper_->call(switch_ledgers);
    }
    if (is_over()) co_return closed_error();
    if (!switched) co_return switched;
    inherited_end_ = first;
    co_await make_current(first, tail.entries);
    if (is_over()) co_return closed_error();
    tail_ = nullptr;
    if (!searches) unsearched_end_ = next();
    if (loses) report_loss(dropped);
    if (turn && keeper_->record().ledgers.size() + 1 < kLedgersMax) {
        // End the ledger with the copies, so that no later takeover copies them again.
        const Result<void> rolled = co_await roll();
        if (!rolled && !is_transient(rolled.error())) fail(rolled.error());
        if (is_over()) co_return closed_error();
    }
    ticker_ = context_.watch.every_tick([this] { look(); });
    gate_.spawn(context_.runtime.executor, [this] { return roll_loop(); });
    MR_LOG_INFO("log taken over", {"log", id_.number()}, {"epoch", epoch_.number()}, {"next", next().number()},
                {"moved", tail.entries.size()}, {"ledger", current_->id.number()});
    co_return ok();
}

// A crash wastes the copies of each takeover that has not yet ended its ledger, and the reserves have no room for all
// copies twice. So a process makes them for one log at a time.
Task<std::shared_ptr<void>> LedgerLog::take_turn_to_copy(const LedgerTail& tail) {
    std::uint64_t bytes = 0;
    for (const Entry& entry : tail.entries)
        for (const Bytes& piece : entry.payload) bytes += piece.size();
    while (!is_over() && bytes >= kOpenBytesWhenShort && context_.options.lacks_room()) {
        if (!std::exchange(context_.is_copying, true)) {
            MR_PROBE("ledger.large_tail_copied");
            co_return std::shared_ptr<bool>{&context_.is_copying, [](bool* is_copying) { *is_copying = false; }};
        }
        co_await pause(kTurnLook);
    }
    co_return nullptr;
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
                {"next", next().number()}, {"dropped", dropped});
    context_.options.accepted_loss->note_loss(id_, dropped);
}

// A faster takeover may already have deleted the old ledger. We would then wait forever for its members' answers.
Task<void> LedgerLog::end_if_overtaken() {
    while (!current_ && !is_over()) {
        co_await pause(kProofOfClaim);
        if (current_ || is_over()) co_return;
        (void)co_await confirm_record(kProofOfClaim);
    }
}

std::string LedgerLog::trouble() const {
    if (gaps_) return gaps_->trouble();
    if (tail_) return tail_->trouble();
    if (const auto place = unreadable_ && unsearched_end_ == next() && !is_over() ? find(*unreadable_) : std::nullopt) {
        return "log " + to_string(id_) + " needs entry " + to_string(place->entry) + " of ledger " +
               to_string(place->run.id) + " from one of " + join(place->run.members, ", ") + ". " + kWayOutOfLoss;
    }
    if (!stalled_ || is_over()) return "";
    const std::string name = "log " + to_string(id_);
    if (switching_) return name + " waits for ZooKeeper while it moves to another ledger";
    if (condition().is_refused) return name + " waits, because the disks of its bookies are full";
    return name + " needs " + std::to_string(current_->ack_quorum) +
           " bookies to answer; missing: " + context_.watch.missing();
}

void LedgerLog::abandon() { fail({ErrorCode::kClosed, "the takeover was given up"}); }

Task<LedgerAppender::End> LedgerLog::pause_appender(bool moves_on) {
    switching_ = true;
    return ask(loop_, [this, moves_on]() -> Task<LedgerAppender::End> { co_return appender_.pause(moves_on); });
}

Task<void> LedgerLog::make_current(log::Index first, const std::vector<Entry>& copied) {
    current_ = keeper_->record().ledgers.back();
    current_first_ = first;
    current_since_ = context_.runtime.clock.now();
    roll_request_.clear();
    (void)co_await ask(loop_, [&]() -> Task<bool> {
        appender_.make_current(first, copied);
        co_return true;
    });
    const std::size_t ledgers = keeper_->record().ledgers.size();
    if ((ledgers >= kLedgersMax / 2 || is_shedding()) && context_.options.wants_truncation)
        context_.options.wants_truncation(id_);
}

std::string LedgerLog::reason_to_roll() const {
    if (is_over() || closing_ || !current_) return "";
    const LedgerLogsOptions& options = context_.options;
    const LedgerAppender::Condition ledger = condition();
    if (!ledger.gone.empty()) return "bookie " + ledger.gone.front() + " is gone";
    if (keeper_->record().ledgers.size() + 1 >= kLedgersMax) return "";
    if (!roll_request_.empty()) return roll_request_;
    // Bookies keep a prepared ledger, and the journal files that hold it, until another roll replaces it.
    if (keeper_->record().prepared) return "an earlier attempt failed";
    if (context_.watch.sound(options.copies) > current_->members.size()) return "more bookies are available again";
    if (next() == current_first_) return "";
    if (current_first_ < erase_before_ && !MR_MUTANT("ledger.erasure_keeps_current")) return "old entries are erased";
    if (current_first_ < shed_before_) return "the ledgers of all logs are large";
    if (ledger.is_large) return "the ledger is large";
    if (context_.runtime.clock.now() - current_since_ >= options.ledger_age_max) return "the ledger is old";
    if (MR_RARE("ledger.rolls_early")) return "the simulation forced it";
    return "";
}

std::string LedgerLog::request_to_roll() const {
    if (!current_) return "";
    // A ledger that began while a bookie was away may have no member to spare. Its appends would otherwise wait for
    // two timeouts: one ends the silent connection, and the other declares the member gone.
    const bool is_stalled = stalled_ && !MR_MUTANT("ledger.stall_waits_for_timeouts");
    for (const BookieId& bookie : current_->members) {
        if (context_.watch.can_leave(bookie, context_.options.ack_quorum)) return "bookie " + bookie + " retires";
        if (is_stalled && context_.watch.can_replace(bookie, context_.options.ack_quorum))
            return "appends wait, and bookie " + bookie + " is not registered as writable";
    }
    if (context_.watch.can_spread_better(current_->members) && !MR_MUTANT("ledger.crowded_stays_current"))
        return "its copies can spread over more zones";
    if (context_.options.lacks_room() && appender_.counted_bytes() >= kOpenBytesWhenShort)
        return "the bookies lack room";
    const bool is_young = context_.runtime.clock.now() - current_since_ < kPinningAge;
    return !is_young && context_.watch.is_pinning(current_->id) ? "a bookie needs the ledger's space" : "";
}

Task<void> LedgerLog::roll_loop() {
    while (!is_over() && !closing_) {
        const std::string reason = reason_to_roll();
        if (reason.empty()) {
            co_await roll_.wait();
            continue;
        }
        if (condition().is_refused && context_.options.lacks_room()) {
            if (co_await drop_refused_entries()) co_return;
            co_await pause(kRollRetry);
            continue;
        }
        rolling_ = true;
        const Result<void> rolled = co_await roll();
        rolling_ = false;
        changed_.notify_all();
        if (is_over()) co_return;
        if (rolled) {
            MR_LOG_INFO("log continues in another ledger", {"log", id_.number()}, {"ledger", current_->id.number()},
                        {"members", current_->members.size()}, {"reason", reason});
        } else if (is_transient(rolled.error())) {
            co_await pause(kRollRetry);
        } else {
            fail(rolled.error());
        }
    }
}

// No other ledger would take these entries, and the operations that free space cannot overtake them. None of them is
// acknowledged, so their writers send them again, and then wait for room. Only the appender fails: close() can then
// record the log's end, and the next takeover has nothing to copy.
Task<bool> LedgerLog::drop_refused_entries() {
    // Without ZooKeeper the container could not open again, and its readers would stop too.
    const Result<void> is_owner = co_await confirm_record(kProofOfClaim);
    if (!is_owner || is_over()) co_return false;
    MR_PROBE("ledger.refused_entries_dropped");
    tell(loop_, [this] { appender_.fail({ErrorCode::kClosed, "the bookies have no space for its newest entries"}); });
    co_return true;
}

Task<Result<void>> LedgerLog::roll() {
    for (const BookieId& bookie : condition().gone) context_.watch.suspect(bookie, "it does not answer");
    MR_CO_TRY_VOID(co_await begin_ledger(false));
    co_await keeper_->idle();
    if (is_over() || closing_) co_return closed_error();
    // The pause begins inside the call, so that commits never wait for another request to ZooKeeper.
    LedgerAppender::End end;
    const Result<void> switched = co_await keeper_->call([&](OwnedRecord& record) -> Task<Result<void>> {
        end = co_await pause_appender(true);
        if (is_over()) co_return closed_error();
        co_return co_await record.switch_to_prepared(end.last, end.bytes, end.next);
    });
    switching_ = false;
    if (is_over()) co_return closed_error();
    if (switched) {
        const LedgerId ended = current_->id;
        co_await make_current(end.next, {});
        ended_bytes_[ended] = end.bytes;
    } else if (switched.error().is(ErrorCode::kUnavailable)) {
        MR_PROBE("ledger.switch_not_applied");
        tell(loop_, [this] { appender_.stay(); });
    } else {
        fail(switched.error());
    }
    co_return switched;
}

std::size_t LedgerLog::healthy_members(const LedgerRun& run) const {
    return static_cast<std::size_t>(std::ranges::count_if(run.members, [&](const BookieId& one) {
        return !context_.watch.is_suspect(one) && !audit_->lacks(run.id, one);
    }));
}

bool LedgerLog::lacks_copies() const {
    if (is_over()) return false;
    if (condition().lacks_member) return true;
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
        const std::size_t wanted = std::max(run.members.size(), current_->members.size());
        if (run.id == current_->id) return false;
        if (healthy_members(run) < wanted) return true;
        return context_.watch.crowding(run.members) > context_.watch.crowding(current_->members) &&
               !MR_MUTANT("ledger.crowded_not_shed");
    });
    if (!has_weak_ledger) return;
    next_shedding_ = now + kShedEvery;
    context_.options.wants_truncation(id_);
}

void LedgerLog::erase() {
    erase_before_ = next();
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
    std::uint64_t bytes = appender_.counted_bytes();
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
    const log::Index reached = next();
    stalled_ = appender_.is_busy() && reached == std::exchange(next_at_last_check_, reached);
    // A loop that has stood still must not find many ticks at once, or it would take its members for slow.
    if (!look_is_due_.exchange(true)) {
        tell(loop_, [this] {
            look_is_due_ = false;
            appender_.look();
        });
    }
    reader_.look();
    if (!is_over()) audit_->look(keeper_->record());
    roll_request_ = request_to_roll();
    const bool crowds = std::ranges::any_of(keeper_->record().ledgers, [this](const LedgerRun& run) {
        return run.id != current_->id && context_.watch.is_pinning(run.id);
    });
    const bool sheds = is_shedding() && current_first_ >= shed_before_;
    if ((crowds || sheds) && !is_over() && context_.options.wants_truncation) context_.options.wants_truncation(id_);
    shed_weak_ledgers();
    shed_erased_ledgers();
    consider_roll();
}

void LedgerLog::consider_roll() {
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
            const std::string ledger = current_ ? to_string(current_->id) : "of its own";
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

}  // namespace millrace::ledger
