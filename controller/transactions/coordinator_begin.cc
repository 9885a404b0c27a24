// SPDX-License-Identifier: Apache-2.0
//
// The part of Coordinator that begins transactions, and lets stores create their segments.
#include "controller/transactions/coordinator.h"

namespace millrace::controller::transactions {

Task<Result<Created>> Coordinator::create(std::chrono::milliseconds lease, std::size_t count, std::uint64_t tag) {
    last_request_ = clock_.now();
    // A spare has no tag.
    std::optional<Created> created;
    if (tag == 0) created = co_await take_spares(lease, count);
    if (!created) {
        std::vector<Id> ids;
        std::optional<Error> refusal;
        store::SharedStream stream;
        const Change add = [&](Book& book) {
            stream = book.state().stream;
            refusal.reset();
            for (ids.clear(); ids.size() < count && !refusal;) {
                const Result<Id> id = book.create(lease, tag);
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
