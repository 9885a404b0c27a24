// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/log/ledger/ledger_recovery.h"

#include <algorithm>
#include <utility>

#include "common/base/error_reasons.h"
#include "common/runtime/mutant.h"
#include "common/runtime/rare.h"
#include "common/telemetry/log.h"

namespace millrace::ledger {

namespace {
constexpr std::chrono::milliseconds kTailRetry{100};
}

TailReader::TailReader(Clock& clock, BookieWatch& watch, const AcceptedLoss* accepted, std::string cluster,
                       ContainerId log, LedgerRun run)
    : clock_{clock},
      watch_{watch},
      accepted_{accepted},
      cluster_{std::move(cluster)},
      log_{log},
      run_{std::move(run)},
      end_{run_.members.size(), run_.ack_quorum} {
    for (const BookieId& bookie : run_.members) {
        members_.push_back({.id = bookie});
        watch_.know(bookie);
    }
}

void TailReader::stop() {
    stopped_ = true;
    changed_.notify_all();
}

Task<Result<LedgerTail>> TailReader::read() {
    begun_ = clock_.now();
    for (std::size_t i = 0; i < members_.size(); ++i)
        watch_.spawn([self = shared_from_this(), i] { return self->serve(i); });
    // Wait briefly for the remaining members too: each extra answer may reveal entries that a damaged disk has lost.
    while (!stopped_) {
        note_lost_members();
        if (end_.covered() && all_answered()) break;
        co_await changed_.wait_until(clock_, clock_.now() + kTailRetry);
    }
    if (!stopped_) end_.fix_base();
    while (!stopped_) {
        note_lost_members();
        const EntryId entry = end_.next_unknown();
        if (is_end(entry) && !may_answer(entry)) break;
        ask_for_tail();
        co_await changed_.wait_until(clock_, clock_.now() + kTailRetry);
    }
    if (stopped_ || watch_.closed()) co_return Error{ErrorCode::kClosed, "the takeover was given up"};
    LedgerTail tail{
        .last = end_.base(), .entries = end_.tail(), .may_lack_entries = !is_proven_missing(end_.next_unknown())};
    tail.ledger_bytes = co_await bytes_at_base();
    done_ = true;
    changed_.notify_all();
    co_return tail;
}

// Connects to a member and fences it, and repeats that after a disconnect. Earlier answers are then void, because the
// member's disk may have been replaced.
Task<void> TailReader::serve(std::size_t member) {
    Member& m = members_[member];
    while (!stopped_ && !done_ && !watch_.closed()) {
        if (!m.connection) {
            Result<ConnectionPtr> connected = co_await watch_.connect(m.id);
            if (stopped_ || done_) co_return;
            m.unreachable = !connected;
            if (connected) {
                end_.reconnected(member);
                m.asked.clear();
                m.refused.clear();
                m.unsure = m.headerless = false;
                m.connection = std::move(*connected);
                ask(member, kNoEntry);
                ask(member, kHeaderEntry);
            }
            changed_.notify_all();
        }
        // Wait the full delay despite wake-ups. Otherwise two unreachable members would wake each other in a busy loop.
        const MonotonicTime again = clock_.now() + kTailRetry;
        do co_await changed_.wait_until(clock_, again);
        while (!m.connection && !stopped_ && !done_ && clock_.now() < again);
        if (m.connection && !m.connection->is_open()) m.connection = nullptr;
        if (!m.connection || m.refused.empty() || clock_.now() - m.refused_at < BookieWatch::kAnswerTime) continue;
        for (const EntryId entry : std::exchange(m.refused, {})) {
            m.asked.erase(entry);
            ask(member, entry);
        }
    }
}

void TailReader::ask(std::size_t member, EntryId entry) {
    Member& m = members_[member];
    if (!m.connection || !m.asked.insert(entry).second) return;
    first_asked_.try_emplace(entry, clock_.now());
    watch_.spawn([self = shared_from_this(), member, connection = m.connection, entry] {
        return self->ask_now(member, connection, entry);
    });
}

Task<void> TailReader::ask_now(std::size_t member, ConnectionPtr connection, EntryId entry) {
    const Result<Entry> answer = co_await watch_.read(connection, run_.id, entry, Fence::kYes);
    if (stopped_ || done_ || members_[member].connection != connection) co_return;
    answered(member, entry, answer);
    changed_.notify_all();
}

void TailReader::answered(std::size_t member, EntryId entry, const Result<Entry>& answer) {
    Member& m = members_[member];
    if ((answer || answer.error().is(ErrorCode::kNotFound)) && m.answered.insert(entry).second)
        learnt_at_ = clock_.now();
    if (!answer) {
        const Error& error = answer.error();
        if (ends_connection(error)) {
            m.connection = nullptr;
        } else if (error.is(ErrorCode::kNotFound)) {
            if (entry == kNoEntry)
                end_.answered_nothing(member);
            else if (entry != kHeaderEntry)
                end_.lacks(member, entry);
            else
                m.headerless = true;
        } else {
            // An I/O error or a damaged copy does not prove that the entry is absent.
            if (!std::exchange(m.unsure, true))
                MR_LOG_WARN("bookie cannot say how a ledger ends", {"log", log_.number()}, {"ledger", run_.id.number()},
                            {"bookie", m.id}, {"reason", error});
            m.refused.push_back(entry);
            m.refused_at = clock_.now();
        }
        return;
    }
    if (entry == kNoEntry)
        end_.answered_last(member, *answer);
    else if (entry != kHeaderEntry)
        end_.found(*answer);
    else if (is_own_header(member, *answer))
        end_.has_header(member, kWindow);
    else
        m.headerless = true;
}

// BookKeeper's tools copy headers too, but only the original has both this member's name and no confirmed entry.
bool TailReader::is_own_header(std::size_t member, const Entry& entry) const {
    if (entry.last_confirmed != kNoEntry || entry.payload.size() != 1) return false;
    const LedgerHeader expected{.cluster = cluster_, .log = log_, .epoch = run_.epoch, .member = members_[member].id};
    const Result<LedgerHeader> header = decode_header(entry.payload.front().view());
    return header && *header == expected;
}

void TailReader::note_lost_members() {
    for (std::size_t i = 0; i < members_.size(); ++i) {
        const Member& m = members_[i];
        const bool is_lost = is_covered() && !end_.is_witness(i) &&
                             (m.connection ? m.headerless && accepted_->has_same_disk(*m.connection)
                                           : m.unreachable && accepted_->is_removed(m.id));
        end_.set_lost(i, is_lost);
    }
}

bool TailReader::is_proven_missing(EntryId entry) const {
    std::size_t count = 0;
    for (std::size_t i = 0; i < members_.size(); ++i) {
        const bool was_in_doubt = is_covered() && accepted_->was_in_doubt(members_[i].id);
        count += end_.is_witness(i) && end_.is_lacking(i, entry) && !was_in_doubt ? 1 : 0;
    }
    return count >= end_.needed_for_proof();
}

// The operator has accepted only the loss of entries that no disk has. So without a proof, every member must answer.
bool TailReader::is_end(EntryId entry) const {
    if (!end_.missing(entry)) return false;
    if (is_proven_missing(entry) || MR_MUTANT("ledger.trust_outvotes_silent_member")) return true;
    for (std::size_t i = 0; i < members_.size(); ++i) {
        const Member& m = members_[i];
        const bool has_answered = end_.is_lacking(i, entry) || (m.connection && (m.unsure || m.headerless));
        if (!has_answered && !end_.is_lost(i)) return false;
    }
    return true;
}

bool TailReader::all_answered() const {
    const bool in_time = clock_.now() - begun_ < BookieWatch::kAnswerTime;
    for (std::size_t i = 0; i < members_.size(); ++i) {
        const bool gone = members_[i].unreachable && watch_.is_suspect(members_[i].id);
        if (!end_.is_witness(i) && !gone && in_time) return false;
    }
    return true;
}

bool TailReader::may_answer(EntryId entry) const {
    const auto asked = first_asked_.find(entry);
    if (asked != first_asked_.end() && clock_.now() - asked->second >= BookieWatch::kAnswerTime) return false;
    for (std::size_t i = 0; i < members_.size(); ++i)
        if (members_[i].connection && end_.is_fenced(i) && !end_.is_lacking(i, entry)) return true;
    return false;
}

// Reads each known entry from one member, and from others if that one is slow. Asks all members whether a further entry
// exists.
void TailReader::ask_for_tail() {
    const EntryId last{std::max(end_.highest().number(), end_.next_unknown().number() - 1) + 1};
    for (EntryId entry = end_.next_unknown(); entry <= last; entry = next(entry)) {
        if (end_.is_found(entry)) continue;
        const auto asked = first_asked_.find(entry);
        const bool late = asked != first_asked_.end() && clock_.now() - asked->second >= BookieWatch::kAnswerTime;
        bool waits = false;
        if (entry <= end_.highest() && !late) {
            for (std::size_t n = 0; n < members_.size() && !waits; ++n) {
                const std::size_t i = (n + static_cast<std::size_t>(entry.number())) % members_.size();
                if (!members_[i].connection || !end_.may_have(i, entry)) continue;
                ask(i, entry);
                waits = true;
            }
        }
        for (std::size_t i = 0; i < members_.size() && !waits; ++i)
            if (end_.is_fenced(i) && !end_.is_lacking(i, entry)) ask(i, entry);
    }
}

// The result goes only into the ledger's node, for operators and BookKeeper's tools.
Task<std::uint64_t> TailReader::bytes_at_base() {
    if (const auto known = end_.bytes_at_base()) co_return *known;
    for (std::size_t i = 0; i < members_.size(); ++i) {
        const ConnectionPtr connection = members_[i].connection;
        // A member that has not answered its fence would only delay the takeover.
        if (!connection || !end_.is_fenced(i)) continue;
        const Result<Entry> entry = co_await watch_.read_soon(connection, run_.id, end_.base());
        if (entry) co_return entry->ledger_bytes;
    }
    co_return kEmptyLedgerBytes;
}

std::string TailReader::trouble() const {
    if (done_ || stopped_) return "";
    const bool is_in_doubt = std::ranges::any_of(members_, &Member::unsure) && !end_.missing(end_.next_unknown());
    const bool is_late = clock_.now() - begun_ >= BookieWatch::kAnswerTime;
    const bool awaits_all =
        is_late && is_covered() && end_.missing(end_.next_unknown()) && !is_end(end_.next_unknown());
    if (end_.covered() && !is_in_doubt && !awaits_all) return "";
    // Each takeover begins without answers.
    const auto has_failed = [](const Member& m) { return m.unreachable || m.unsure || m.headerless; };
    if (!is_late && std::ranges::none_of(members_, has_failed)) return "";
    std::string missing;
    for (std::size_t i = 0; i < members_.size(); ++i) {
        const Member& m = members_[i];
        if ((end_.is_witness(i) && !m.unsure) || end_.is_lost(i)) continue;
        missing += (missing.empty() ? "" : ", ") + m.id +
                   (m.unsure       ? kMayHaveLostEntries
                    : m.headerless ? " (it has lost the ledger)"
                                   : "");
    }
    return "log " + to_string(log_) + " needs " + (awaits_all ? "all" : std::to_string(end_.needed())) +
           " of the bookies that have ledger " + to_string(run_.id) + ", and waits for " + missing +
           (is_late ? std::string{". "} + kWayOutOfLoss : "");
}

}  // namespace millrace::ledger
