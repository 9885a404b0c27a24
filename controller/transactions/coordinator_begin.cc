// SPDX-License-Identifier: Apache-2.0
//
// The part of Coordinator that begins transactions, and lets stores create their segments.
#include "controller/transactions/coordinator.h"

namespace millrace::controller::transactions {

namespace {

constexpr std::chrono::seconds kSlowCreation{1};
// Long enough for a container to move to another node.
constexpr std::chrono::seconds kRemoveWithin{20};

}  // namespace

Task<Result<Created>> Coordinator::create(std::chrono::milliseconds lease, std::size_t count) {
    last_request_ = clock_.now();
    if (!context_.creates_on_first_use()) co_return co_await create_with_segments(lease);
    std::optional<Created> created = co_await take_spares(lease, count);
    if (!created) {
        std::vector<Id> ids;
        std::optional<Error> refusal;
        store::SharedStream stream;
        const Change add = [&](Book& book) {
            stream = book.state().stream;
            refusal.reset();
            for (ids.clear(); ids.size() < count && !refusal;) {
                const Result<Id> id = book.create(lease, records::TransactionRecord::NOTED);
                if (id) ids.push_back(*id);
                if (!id) refusal = id.error();
            }
            if (!refusal) return;
            for (const Id id : ids) book.withdraw(id);
        };
        MR_CO_TRY_VOID(co_await apply(add, Purpose::kOrdinary));
        if (refusal) co_return *refusal;
        const Result<SharedParents> parents = co_await segments_.parents(name_, stream, ids.front().epoch());
        if (!parents) {
            for (const Id id : ids) spares_.discard(id);
            co_return Error{ErrorCode::kUnavailable, parents.error().detail()};
        }
        created = Created{std::move(ids), *parents};
    }
    for (const Id id : created->ids) used_.begin(id, created->parents);
    context_.metrics.created.add(count);
    co_return std::move(*created);
}

// A seal, a scale and a deletion all change the stream's record. Nothing else ends a spare within its life.
Task<std::optional<Created>> Coordinator::take_spares(std::chrono::milliseconds lease, std::size_t count) {
    const Spares::List taken = spares_.take(count, lease, clock_.now());
    if (taken.empty()) co_return std::nullopt;
    show(shown_open_ + static_cast<int>(count), shown_committing_);
    const store::SharedStream stream = spares_.stream();
    const Result<SharedParents> parents = co_await segments_.parents(name_, stream, taken.front().id.epoch());
    const Result<bool> is_current = co_await context_.store.is_current(name_, stream);
    const auto is_young = [this](const Spares::Spare& one) { return clock_.now() < one.made_at + Spares::kLife; };
    const bool fits = (is_current && *is_current) || MR_MUTANT("transactions.spare_ignores_stream");
    if (!parents || !fits || !std::ranges::all_of(taken, is_young)) {
        for (const Spares::Spare& one : taken) spares_.discard(one.id);
        co_return std::nullopt;
    }
    Created created{{}, *parents};
    for (const Spares::Spare& one : taken) created.ids.push_back(one.id);
    co_return created;
}

// Saves the record before it creates the segments, so a crash leaves no segment that the record does not name.
Task<Result<Created>> Coordinator::create_with_segments(std::chrono::milliseconds lease) {
    const MonotonicTime began = clock_.now();
    Result<Id> id = shutting_down();
    store::SharedStream stream;
    const Change add = [&](Book& book) {
        id = book.create(lease);
        stream = book.state().stream;
    };
    MR_CO_TRY_VOID(co_await apply(add, Purpose::kOrdinary));
    MR_CO_TRY_VOID(id);
    context_.metrics.created.add();
    creating_.insert(*id);
    Result<SharedParents> parents = co_await segments_.parents(name_, stream, id->epoch());
    if (parents) {
        if (const Result<void> made = co_await segments_.create(name_, stream, *id); !made) parents = made.error();
    }
    // The client never gets this id, so let it expire soon. An immediate abort could overtake a delayed creation.
    if (!parents) (void)co_await apply([&](Book& book) { book.ping(*id, kLeaseMin); });
    // Another controller may have aborted the transaction before this controller created its segments.
    if (clock_.now() - began > kSlowCreation || !context_.holds(name_)) {
        const Result<State> state = co_await state_after(*id, {});
        // If the state is unknown, the call fails. Then no client writes to the segments, so deleting them is safe.
        if (!state) parents = state.error();
        if (!state || (*state != State::kOpen && *state != State::kCommitting)) co_await remove_segments(stream, *id);
    }
    creating_.erase(*id);
    if (!parents) co_return Error{ErrorCode::kUnavailable, parents.error().detail()};
    co_return Created{{*id}, std::move(*parents)};
}

// The record may no longer name these segments, so nobody else would try again after a failure.
Task<void> Coordinator::remove_segments(store::SharedStream stream, Id id) {
    Batch batch{name_, std::move(stream), {}, {std::nullopt}};
    records::TransactionRecord& one = batch.transactions.emplace_back();
    one.set_number(id.number(batch.stream->record.nonce()));
    one.set_epoch(id.epoch());
    const MonotonicTime latest = clock_.now() + kRemoveWithin;
    for (Backoff backoff{kFirstPause, kLongestPause};;) {
        const Result<void> removed = co_await segments_.remove(batch);
        if (removed) co_return;
        if (is_stopped() || clock_.now() >= latest) co_return note_failure(removed.error());
        co_await stopping_.wait_until(clock_, clock_.now() + backoff.next());
    }
}

Task<Result<std::vector<bool>>> Coordinator::allow_segments(std::vector<std::string> names) {
    last_request_ = clock_.now();
    std::vector<std::optional<TransactionSegment>> wanted;
    for (const std::string& name : names) wanted.push_back(parse_transaction_segment(name_, name));
    std::vector<bool> allowed(names.size());
    std::vector<std::size_t> unchecked;  // their transactions have no notes, and so no parents at hand
    bool is_unknown = false;
    store::SharedStream stream;
    const Change allow = [&](Book& book) {
        stream = book.state().stream;
        unchecked.clear();
        for (std::size_t i = 0; i < wanted.size(); ++i) {
            if (!wanted[i]) continue;
            const auto [parent, id] = *wanted[i];
            const bool notes_it = used_.has(id);
            allowed[i] = book.allow_segment(id, notes_it) && (!notes_it || used_.note(id, parent));
            if (allowed[i] && !notes_it) unchecked.push_back(i);
            if (!allowed[i] && book.find(id).state == State::kUnknown) is_unknown = true;
        }
    };
    // A lone controller's copy of the record has every decision, even during a write.
    if (context_.is_alone && state_ && !is_stopped() &&
        std::ranges::all_of(wanted, [this](const auto& one) { return one && used_.has(one->id); })) {
        Book book{*state_};
        allow(book);
        if (std::ranges::count(allowed, false) == 0) co_return allowed;
    }
    Result<void> applied = co_await submit(allow, Purpose::kMakesRoom, Basis::kRecentRecord, true);
    // A record that lags may lack a new transaction, and a refusal is final for the client.
    if (applied && is_unknown) applied = co_await apply(allow);
    if (!applied && applied.error().is(ErrorCode::kNotFound)) co_return std::vector<bool>(names.size());
    MR_CO_TRY_VOID(applied);
    for (const std::size_t i : unchecked) {
        MR_CO_TRY(const SharedParents parents, co_await segments_.parents(name_, stream, wanted[i]->id.epoch()));
        allowed[i] = parents->places.contains(wanted[i]->parent);
    }
    co_return allowed;
}

}  // namespace millrace::controller::transactions
