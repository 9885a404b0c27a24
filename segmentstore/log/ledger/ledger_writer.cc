// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/log/ledger/ledger_writer.h"

#include <algorithm>
#include <bit>
#include <utility>

#include "common/base/check.h"
#include "common/runtime/backoff.h"
#include "common/runtime/mutant.h"
#include "common/runtime/rare.h"
#include "common/telemetry/log.h"

namespace millrace::ledger {

namespace {

using namespace std::chrono_literals;

constexpr std::chrono::milliseconds kReconnectAfter = 20ms;
constexpr std::chrono::milliseconds kReconnectAfterMax = 500ms;

constexpr std::uint32_t member_bit(std::size_t member) { return 1u << member; }

}  // namespace

LedgerWriter::LedgerWriter(Clock& clock, BookieWatch& watch, std::string cluster, ContainerId log, LedgerRun run,
                           Events events)
    : clock_{clock},
      watch_{watch},
      cluster_{std::move(cluster)},
      log_{log},
      run_{std::move(run)},
      events_{std::move(events)} {
    MR_CHECK(!run_.members.empty() && run_.members.size() <= 32);
    MR_CHECK(run_.ack_quorum > 0 && run_.ack_quorum <= run_.members.size());
    for (const BookieId& bookie : run_.members) {
        all_ |= member_bit(members_.size());
        members_.push_back(
            {.id = bookie,
             .header = encode_header({.cluster = cluster_, .log = log_, .epoch = run_.epoch, .member = bookie}),
             .gone_since = clock_.now()});
        watch_.know(bookie);
    }
    entries_.push_back({.bytes = LedgerHeader::kBytes});
    bytes_ = kept_bytes_ = LedgerHeader::kBytes;
    add({encode_mark()}, kHeaderEntry, Purpose::kOrdinary);
}

void LedgerWriter::start() {
    for (std::size_t i = 0; i < members_.size(); ++i) connect(i);
}

std::vector<Bytes> LedgerWriter::encode(EntryId entry, EntryId confirmed, std::uint64_t bytes,
                                        std::vector<Bytes> payload) const {
    return encode_entry({.ledger = run_.id,
                         .id = entry,
                         .last_confirmed = confirmed,
                         .ledger_bytes = bytes,
                         .payload = std::move(payload)});
}

bool LedgerWriter::is_quorum(std::uint32_t members) const {
    return static_cast<std::uint32_t>(std::popcount(members)) >= run_.ack_quorum;
}

bool LedgerWriter::confirmed(EntryId entry) const {
    return entry < first_kept_ || (entry < next() && is_quorum(at(entry).members));
}

EntryId LedgerWriter::add(std::vector<Bytes> payload, EntryId confirmed, Purpose purpose) {
    std::size_t bytes = 0;
    for (const Bytes& piece : payload) bytes += piece.size();
    MR_CHECK(bytes > 0);
    const EntryId entry = next();
    bytes_ += bytes;
    kept_bytes_ += bytes;
    entries_.push_back(
        {.encoded = encode(entry, confirmed, bytes_, std::move(payload)), .bytes = bytes, .purpose = purpose});
    forget_complete();
    for (std::size_t i = 0; i < members_.size(); ++i) send(i);
    return entry;
}

void LedgerWriter::connect(std::size_t member) {
    Member& m = members_[member];
    if (m.connecting || m.given_up || is_over()) return;
    m.connecting = true;
    watch_.spawn([self = shared_from_this(), member] { return self->connect_loop(member); });
}

Task<void> LedgerWriter::connect_loop(std::size_t member) {
    Member& m = members_[member];  // members_ is never resized
    Backoff backoff{kReconnectAfter, kReconnectAfterMax};
    // A port that accepts connections and closes them, as a proxy before a dead bookie does, must not cause a busy
    // loop.
    if (m.newest == kNoEntry && !m.trouble.empty()) co_await stop_.wait_until(clock_, clock_.now() + kReconnectAfter);
    while (!is_over() && !m.given_up) {
        Result<ConnectionPtr> connected = co_await watch_.connect(m.id);
        if (is_over()) break;
        if (connected) {
            // The bookie may have restarted and lost a fence or its disk, so verify the entries that it confirmed.
            const bool must_check = m.newest != kNoEntry && !MR_MUTANT("ledger.no_check");
            Check outcome = Check::kPassed;
            if (must_check) outcome = co_await check(member, *connected);
            if (is_over()) break;
            if (outcome == Check::kPassed && (*connected)->is_open()) {
                if (must_check) watch_.trust(m.id);
                m.connection = std::move(*connected);
                m.connecting = false;
                m.in_flight = 0;
                m.next = first_kept_;
                lag_mark_ = kNoEntry;  // it needs time to catch up
                send(member);
                co_return;
            }
            if (outcome == Check::kLost) {
                // A successor may have deleted the ledger. That ends the log, and is not the bookie's fault.
                co_await events_.still_owner();
                give_up(member, "it lost entries of ledger " + to_string(run_.id), true);
                break;
            }
        } else {
            if (connected.error().is(ErrorCode::kClosed)) break;
            m.trouble = connected.error().detail();
        }
        const MonotonicTime again = clock_.now() + backoff.next();
        while (!is_over() && clock_.now() < again) co_await stop_.wait_until(clock_, again);
    }
    m.connecting = false;
}

Task<LedgerWriter::Check> LedgerWriter::check(std::size_t member, ConnectionPtr connection) {
    const Member& m = members_[member];
    const auto lost = [](const Error& error) {
        return error.is(ErrorCode::kNotFound) || error.is(ErrorCode::kCorrupt) || error.is(ErrorCode::kIo);
    };
    const Result<Entry> header = co_await watch_.read_soon(connection, run_.id, kHeaderEntry);
    if (!header) co_return lost(header.error()) ? Check::kLost : Check::kAgain;
    // BookKeeper's tools copy headers too, but only the original has both this member's name and no confirmed entry.
    if (header->last_confirmed != kNoEntry || header->payload.size() != 1 || header->payload.front() != m.header)
        co_return Check::kLost;
    const Result<Entry> newest = co_await watch_.read_soon(connection, run_.id, m.newest);
    if (!newest) co_return lost(newest.error()) ? Check::kLost : Check::kAgain;
    if (is_over()) co_return Check::kAgain;
    MR_PROBE("ledger.member_checked");
    co_return co_await events_.still_owner() ? Check::kPassed : Check::kAgain;
}

void LedgerWriter::disconnected(std::size_t member, std::string reason) {
    Member& m = members_[member];
    m.connection = nullptr;
    // A member that connects but has never confirmed an entry still counts as gone.
    if (m.newest != kNoEntry) m.gone_since = clock_.now();
    m.trouble = std::move(reason);
    connect(member);
}

void LedgerWriter::give_up(std::size_t member, std::string reason, bool lost) {
    Member& m = members_[member];
    if (m.given_up) return;
    m.given_up = true;
    m.connection = nullptr;
    if (lost)
        for (Sent& sent : entries_) sent.members &= ~member_bit(member);
    if (is_over()) return;
    MR_LOG_WARN("bookie leaves a log", {"log", log_.number()}, {"ledger", run_.id.number()}, {"bookie", m.id},
                {"reason", reason});
    watch_.suspect(m.id, reason);
    m.trouble = std::move(reason);
    // Notify later, because the log may be inside add().
    watch_.spawn([self = shared_from_this()]() -> Task<void> {
        self->notify_changed();
        co_return;
    });
}

// Sends the entries that the member lacks, in order. Filling a gap is safe: a bookie accepts entries in any order.
void LedgerWriter::send(std::size_t member) {
    Member& m = members_[member];
    m.next = std::max(m.next, first_kept_);
    while (m.connection && m.in_flight < kInFlightMax && m.next < next()) {
        const EntryId entry = m.next;
        m.next = millrace::next(entry);
        if ((at(entry).members & member_bit(member)) == 0) begin_add(member, entry, nullptr);
    }
}

void LedgerWriter::begin_add(std::size_t member, EntryId entry, std::shared_ptr<Proof> proof) {
    Member& m = members_[member];
    ++m.in_flight;
    auto encoded =
        entry == kHeaderEntry ? encode(entry, kNoEntry, LedgerHeader::kBytes, {m.header}) : at(entry).encoded;
    auto done = [self = shared_from_this(), member, connection = m.connection, entry,
                 proof = std::move(proof)](const Result<void>& added) {
        // Ignore answers from an earlier connection. The member gets the entry again after its check.
        if (!self->stopped_ && self->members_[member].connection == connection)
            self->answered(member, entry, proof.get(), added);
    };
    watch_.begin_add(m.connection, run_.id, entry, std::move(encoded), at(entry).purpose, std::move(done));
}

void LedgerWriter::answered(std::size_t member, EntryId entry, Proof* proof, const Result<void>& added) {
    Member& m = members_[member];
    --m.in_flight;
    if (!added) return refused(member, added.error());
    const bool was_confirmed = confirmed(entry);
    if (entry >= first_kept_) at(entry).members |= member_bit(member);
    m.newest = std::max(m.newest, entry);
    if (proof != nullptr) proof->members |= member_bit(member);
    // Of the three answers to an ordinary entry, only the one that completes the quorum concerns the log.
    const bool is_news = !ready_ || proof != nullptr || confirmed(entry) != was_confirmed;
    if (!ready_ && first_kept_ == kHeaderEntry) {
        const std::uint32_t both = at(kHeaderEntry).members & at(kMarkEntry).members;
        ready_ = both == all_ || (MR_MUTANT("ledger.header_on_quorum") && is_quorum(both));
    }
    forget_complete();
    send(member);
    if (is_news) notify_changed();
}

void LedgerWriter::refused(std::size_t member, const Error& error) {
    if (ends_connection(error) || error.is(ErrorCode::kCancelled)) return disconnected(member, error.detail());
    if (error.is(ErrorCode::kFenced)) {
        MR_PROBE("ledger.add_fenced");
        members_[member].given_up = true;
        members_[member].connection = nullptr;
        if (!is_over()) events_.fenced();
        return;
    }
    if (error.is(ErrorCode::kNoSpace)) {
        full_ |= member_bit(member);
        watch_.note_full(members_[member].id);
    }
    give_up(member, error.detail(), false);
}

// Always keeps the newest entry, which prove() resends.
void LedgerWriter::forget_complete() {
    // The header's acknowledgements are needed until the ledger is ready.
    if (!ready_) return;
    std::uint32_t served = 0;
    for (std::size_t i = 0; i < members_.size(); ++i)
        if (!members_[i].given_up) served |= member_bit(i);
    while (entries_.size() > 1) {
        const Sent& oldest = entries_.front();
        if (!is_quorum(oldest.members)) return;
        if ((oldest.members & served) != served) {
            if (kept_bytes_ <= kBacklogBytesMax) return;
            for (std::size_t i = 0; i < members_.size(); ++i)
                if ((served & ~oldest.members & member_bit(i)) != 0) give_up(i, "it is too far behind", false);
            return forget_complete();
        }
        kept_bytes_ -= oldest.bytes;
        entries_.pop_front();
        first_kept_ = millrace::next(first_kept_);
    }
}

void LedgerWriter::notify_changed() {
    if (!is_over()) events_.changed();
}

std::shared_ptr<LedgerWriter::Proof> LedgerWriter::prove() {
    auto proof = std::make_shared<Proof>();
    for (std::size_t i = 0; i < members_.size(); ++i)
        if (members_[i].connection) begin_add(i, EntryId{next().number() - 1}, proof);
    return proof;
}

bool LedgerWriter::proven(const Proof& proof) const { return is_quorum(proof.members); }

std::vector<BookieId> LedgerWriter::gone(std::chrono::nanoseconds max_wait) const {
    std::vector<BookieId> gone;
    for (const Member& m : members_)
        if (m.given_up || (!m.connection && clock_.now() - m.gone_since >= max_wait)) gone.push_back(m.id);
    return gone;
}

std::vector<BookieId> LedgerWriter::without_header() const {
    std::vector<BookieId> missing;
    for (std::size_t i = 0; i < members_.size() && !ready_; ++i) {
        const bool has_it =
            first_kept_ == kHeaderEntry && (at(kHeaderEntry).members & at(kMarkEntry).members & member_bit(i)) != 0;
        if (!has_it) missing.push_back(members_[i].id);
    }
    return missing;
}

void LedgerWriter::look() {
    for (std::size_t i = 0; i < members_.size(); ++i)
        if (members_[i].connection && !members_[i].connection->is_open()) disconnected(i, "the connection broke");
    drop_laggards();
}

// Counts calls instead of time, because a pause of this process says nothing about the members.
void LedgerWriter::drop_laggards() {
    if (!ready_ || ++lag_checks_ < kLagChecksMax) return;
    lag_checks_ = 0;
    if (lag_mark_ >= first_kept_) {
        for (std::size_t i = 0; i < members_.size(); ++i)
            if (members_[i].connection && (at(lag_mark_).members & member_bit(i)) == 0)
                give_up(i, "it is too slow to keep up", false);
        forget_complete();
    }
    lag_mark_ = EntryId{next().number() - 1};
    while (!confirmed(lag_mark_)) lag_mark_ = EntryId{lag_mark_.number() - 1};
}

void LedgerWriter::stop() {
    stopped_ = true;
    stop_.notify_all();
}

void LedgerWriter::retire() {
    retired_ = true;
    stop_.notify_all();
}

}  // namespace millrace::ledger
