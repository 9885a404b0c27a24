// SPDX-License-Identifier: Apache-2.0
#include "controller/transactions/book.h"

#include <algorithm>

#include "common/model/copy.h"
#include "common/runtime/mutant.h"

namespace millrace::controller::transactions {

using records::StreamRecord;
using records::TransactionRecord;

namespace {

// During a roll, the stream's record must hold the transaction's segments in addition to up to 10,000 newer ones.
constexpr int kParentsMax = 4096;

}  // namespace

std::optional<int> Book::open_index(Id id) const {
    const List& open = record_.open();
    const std::uint64_t number = id.number(record_.stream());
    const auto found =
        std::partition_point(open.begin(), open.end(), [number](const auto& one) { return one.number() < number; });
    if (found == open.end() || id_of(*found) != id) return std::nullopt;
    return static_cast<int>(found - open.begin());
}

Lookup Book::find(Id id) const {
    const std::uint64_t number = id.number(record_.stream());
    if (id != Id::of(record_.stream(), id.epoch(), number) || number >= record_.next_number()) return {};
    const auto& lost = stream_.lost_transactions();
    if ((std::ranges::upper_bound(lost, number) - lost.begin()) % 2 == 1) return {};
    if (open_index(id)) return {State::kOpen};
    for (const auto& [list, state] :
         {std::pair{&record_.committing(), State::kCommitting}, std::pair{&record_.aborting(), State::kAborting},
          std::pair{&record_.open(), State::kOpen}}) {
        for (const TransactionRecord& one : *list) {
            if (one.number() == number) return {one.epoch() == id.epoch() ? state : State::kUnknown};
        }
    }
    return outcome_of(record_, number);
}

std::vector<Id> Book::tagged(std::uint64_t tag, std::optional<Id> after) const {
    const std::uint64_t nonce = record_.stream();
    const bool has_bound = after && *after == Id::of(nonce, after->epoch(), after->number(nonce));
    std::vector<Id> ids;
    for (const TransactionRecord& one : record_.open()) {
        if (one.tag() == tag && (!has_bound || one.number() > after->number(nonce))) ids.push_back(id_of(one));
    }
    return ids;
}

Result<Id> Book::create(std::chrono::milliseconds lease, std::uint64_t tag) {
    if (is_closing()) return Error{ErrorCode::kSealed, "the stream is sealed"};
    if (stream_.state() == StreamRecord::CREATING)
        return Error{ErrorCode::kUnavailable, "the stream is still being created"};
    if (stream_.has_copy()) return Error{ErrorCode::kFailedPrecondition, kIsACopy};
    // Its commit would bring back segments that do not fit the new partitions.
    if (stream_.has_partitioning() && !MR_MUTANT("topic.partitions_admit_transactions"))
        return Error{ErrorCode::kUnavailable, "the stream is getting new partitions; try again"};
    const int growth = std::max(0, stream_.scale().created_size() - stream_.scale().sealed_size());
    if (stream_.current().segments_size() + growth > kParentsMax) {
        return Error{ErrorCode::kFailedPrecondition, "the stream has more than " + std::to_string(kParentsMax) +
                                                         " segments, which is the limit for transactions"};
    }
    if (store::unfinished_count(record_) >= kUnfinishedMax) {
        return Error{ErrorCode::kFailedPrecondition, "the stream has " + std::to_string(kUnfinishedMax) +
                                                         " unfinished transactions, which is the limit. Commit or "
                                                         "abort some, or wait until their leases expire"};
    }
    if (record_.next_number() >> Id::kNumberBits != 0)
        return Error{ErrorCode::kFailedPrecondition,
                     "the stream has used up its transaction ids; go on in a new stream"};
    TransactionRecord& one = *record_.add_open();
    one.set_number(std::max(record_.next_number(), first_after_restore()));
    // During a roll, use the stream's regular key ranges. With the roll's temporary ranges, each roll would cause
    // another.
    one.set_epoch(is_rolling() ? record_.roll().home() : stream_.current().reference_epoch());
    one.set_lease_ms(static_cast<std::uint32_t>(lease.count()));
    one.set_creation(TransactionRecord::NOTED);
    if (record_.open_size() <= kTaggedMax) one.set_tag(tag);
    record_.set_next_number(one.number() + 1);
    state_.changed = true;
    return id_of(one);
}

bool Book::allow_segment(Id id, bool notes_it) {
    const std::optional<int> index = open_index(id);
    if (!index) return MR_MUTANT("transactions.allow_after_decision");
    TransactionRecord& one = *record_.mutable_open(*index);
    if (one.creation() == TransactionRecord::NOTED && !notes_it &&
        !MR_MUTANT("transactions.stand_in_allows_silently")) {
        one.set_creation(TransactionRecord::ANYWHERE);
        state_.changed = true;
    }
    return one.creation() != TransactionRecord::AT_BEGIN;
}

void Book::withdraw(Id id) {
    const std::optional<int> index = open_index(id);
    // A caller that guessed the id may have caused segments, which only an abort deletes.
    if (!index || record_.open(*index).creation() != TransactionRecord::NOTED) return;
    if (record_.open(*index).has_binding()) return;
    record_.mutable_open()->DeleteSubrange(*index, 1);
    state_.changed = true;
}

void Book::ping(Id id, std::chrono::milliseconds lease) {
    const std::optional<int> index = open_index(id);
    if (!index) return;
    TransactionRecord& one = *record_.mutable_open(*index);
    one.set_lease_ms(static_cast<std::uint32_t>(lease.count()));
    one.set_pings(one.pings() + 1);
    state_.changed = true;
}

void Book::commit(Id id, const std::string& writer, std::int64_t time) {
    const std::optional<int> index = open_index(id);
    if (!index || (!MR_MUTANT("bookmarks.commit_blindly") && contest(*index))) return;
    if (is_closing() || !may_roll_for(id, record_.committing_size())) return abort(id);
    if (is_doubted(id)) return abort(id);
    begin_commit(*index, writer, time);
}

bool Book::is_doubted(Id id) const {
    const std::optional<int> index =
        id.number(record_.stream()) < first_after_restore() ? open_index(id) : std::nullopt;
    return index && !record_.open(*index).is_whole();
}

void Book::note_whole(Id id) {
    if (!is_doubted(id)) return;
    record_.mutable_open(*open_index(id))->set_is_whole(true);
    state_.changed = true;
}

// Whether the stream has the epochs for a roll that the commit may need, after those of `others`.
bool Book::may_roll_for(Id id, int others) const {
    const bool needs_roll = id.epoch() != stream_.current().reference_epoch() || stream_.has_scale();
    return !needs_roll || has_epochs_for(others + 2);
}

void Book::begin_commit(int index, const std::string& writer, std::int64_t time) {
    TransactionRecord one;
    one.set_number(record_.open(index).number());
    one.set_epoch(record_.open(index).epoch());
    one.set_creation(record_.open(index).creation());
    if (!writer.empty()) {
        std::size_t bytes = writer.size();
        for (const TransactionRecord& other : record_.committing()) bytes += other.writer().size();
        if (bytes > kPendingWriterBytesMax) return;
        one.set_writer(writer);
        one.set_time(time);
    }
    *record_.add_committing() = std::move(one);
    record_.mutable_open()->DeleteSubrange(index, 1);
    state_.changed = true;
}

void Book::abort(Id id) {
    const std::optional<int> index = open_index(id);
    if (index && (MR_MUTANT("bookmarks.abort_blindly") || !contest(*index)))
        begin_aborts(*record_.mutable_open(), *index, 1);
}

void Book::expire(Id id) {
    abort(id);
    if (!contested_.contains(id)) ++tally_.expired;
}

Result<bool> Book::bind(const std::vector<Id>& ids, const Binding& binding) {
    if (is_closing()) return false;
    const std::string bytes = binding.SerializeAsString();
    std::vector<int> unbound;
    for (const Id id : ids) {
        const std::optional<int> index = open_index(id);
        if (!index || !may_roll_for(id, record_.committing_size() + record_.open_size())) return false;
        const TransactionRecord& one = record_.open(*index);
        // A client flushes before it binds, so a bound transaction is whole in a backup.
        if (!one.has_binding() && is_doubted(id)) return false;
        if (!one.has_binding()) unbound.push_back(*index);
        if (one.has_binding() && one.binding().SerializeAsString() != bytes) return false;
    }
    std::size_t total = unbound.size() * bytes.size();
    for (const TransactionRecord& one : record_.open()) total += one.has_binding() ? one.binding().ByteSizeLong() : 0;
    if (total > kBindingBytesMax)
        return Error{ErrorCode::kUnavailable, "too many commits of bookmarks are waiting in a stream. Try again"};
    for (const int index : unbound) {
        *record_.mutable_open(index)->mutable_binding() = binding;
        state_.changed = true;
    }
    return true;
}

void Book::settle(const std::vector<Id>& listed, const Binding& binding) {
    for (const Id id : listed) {
        if (const std::optional<int> index = open_index(id)) begin_commit(*index, "", 0);
    }
    const std::string bytes = binding.SerializeAsString();
    for (int i = record_.open_size() - 1; i >= 0; --i) {
        const TransactionRecord& one = record_.open(i);
        if (one.has_binding() && one.binding().SerializeAsString() == bytes)
            begin_aborts(*record_.mutable_open(), i, 1);
    }
}

bool Book::contest(int index) {
    const TransactionRecord& one = record_.open(index);
    if (one.has_binding()) contested_.emplace(id_of(one), one.binding());
    return one.has_binding();
}

// A stream that is sealed already can take no commit, whatever a bookmark says.
void Book::abort_open() {
    const bool is_late = stream_.state() == StreamRecord::SEALED || MR_MUTANT("bookmarks.seal_blindly");
    for (int first = 0; first < record_.open_size(); ++first) {
        int end = first;
        while (end < record_.open_size() && (is_late || !contest(end))) ++end;
        begin_aborts(*record_.mutable_open(), first, end - first);
    }
}

void Book::begin_aborts(List& list, int first, int count) {
    if (count == 0) return;
    for (int i = first; i < first + count; ++i) {
        TransactionRecord& one = *record_.add_aborting();
        one.set_number(list[i].number());
        one.set_epoch(list[i].epoch());
        one.set_creation(list[i].creation());
    }
    list.DeleteSubrange(first, count);
    state_.changed = true;
}

void Book::finish_commits(const std::set<Id>& merged) {
    int count = 0;
    while (record_.admitted() > 0 && merged.contains(id_of(record_.committing(count)))) {
        remember_commit(state_, record_.committing(count++));
        record_.set_admitted(record_.admitted() - 1);
        state_.changed = true;
        ++tally_.committed;
    }
    record_.mutable_committing()->DeleteSubrange(0, count);
}

void Book::finish_aborts(const std::set<Id>& deleted, std::int64_t now_ms) {
    List remaining;
    for (TransactionRecord& one : *record_.mutable_aborting()) {
        if (!deleted.contains(id_of(one))) {
            remaining.Add(std::move(one));
            continue;
        }
        remember_abort(state_, one, now_ms);
        state_.changed = true;
        ++tally_.aborted;
    }
    record_.mutable_aborting()->Swap(&remaining);
}

void Book::follow_stream() {
    if (is_closing()) abort_open();
    // A seal waits for commits, but a deletion may skip the seal.
    if (stream_.state() == StreamRecord::SEALED) {
        begin_aborts(*record_.mutable_committing(), 0, record_.committing_size());
        record_.set_admitted(0);
    }
    // commit() leaves a margin, so only manual scales into the very last epochs can reach this loop.
    while (needs_roll() && !has_epochs_for(1)) begin_aborts(*record_.mutable_committing(), 0, 1);
    // The scale now waits for the admitted commits. Admitting more would starve it.
    if (stream_.scale().published()) return;
    while (next_commit_fits()) {
        record_.set_admitted(record_.admitted() + 1);
        state_.changed = true;
    }
}

bool Book::needs_roll() const {
    const bool is_free = stream_.state() == StreamRecord::ACTIVE || stream_.has_seal();
    return is_free && record_.admitted() == 0 && !record_.committing().empty() && !next_commit_fits();
}

bool Book::allows_step() const {
    if (!stream_.has_scale()) return store::unfinished_count(record_) == 0;
    if (stream_.scale().published()) return record_.admitted() == 0;
    // A roll must not scale back until the commits that it serves are admitted.
    return !next_commit_fits();
}

int Book::awaited_by_roll() const {
    const bool is_away = is_rolling() && stream_.current().epoch() == record_.roll().from_epoch() + 1;
    if (!is_away || !stream_.has_scale() || stream_.scale().published() || is_closing()) return 0;
    const auto is_served = [this](const TransactionRecord& one) { return one.epoch() == record_.roll().away(); };
    if (!std::ranges::all_of(record_.committing(), is_served) && !MR_MUTANT("transactions.roll_holds_commits"))
        return 0;
    return static_cast<int>(std::ranges::count_if(record_.open(), is_served));
}

std::uint64_t Book::first_after_restore() const {
    return stream_.lost_transactions().empty() ? 0 : *stream_.lost_transactions().rbegin();
}

bool Book::is_rolling() const {
    return record_.has_roll() && stream_.current().epoch() <= record_.roll().from_epoch() + 1;
}

bool Book::is_closing() const {
    return stream_.has_seal() || stream_.has_remove() || stream_.state() == StreamRecord::SEALED ||
           record_.roll().then_seal();
}

bool Book::next_commit_fits() const {
    const auto next = static_cast<int>(record_.admitted());
    return next < record_.committing_size() && record_.committing(next).epoch() == stream_.current().reference_epoch();
}

bool Book::has_epochs_for(int rolls) const {
    return static_cast<std::int32_t>(stream_.current().epoch()) + 2 * rolls <= state_.stream->last_epoch;
}

}  // namespace millrace::controller::transactions
