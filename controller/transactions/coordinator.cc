// SPDX-License-Identifier: Apache-2.0
#include "controller/transactions/coordinator.h"

#include "common/telemetry/log.h"
#include "controller/transactions/roll.h"

namespace millrace::controller::transactions {

namespace {

constexpr int kRoundAttempts = 32;
// The reply to a merge repeats the names, and must fit a frame of 1 MiB.
constexpr int kBatchTransactionsMax = 512;
// Other requests to the stores wait behind a batch.
constexpr int kBatchSegmentsMax = 4096;
constexpr std::chrono::seconds kRetireAfter{5};
// A stream leaves the list of those with unfinished transactions after it has had none for this long.
constexpr std::chrono::minutes kUnlistAfter{1};
// Merged commits wait this long for a write of the record that they can share.
constexpr std::chrono::milliseconds kFinishWithin{10};
constexpr int kFailuresBeforeWarning = 10;

}  // namespace

// ---- Requests ----

Task<Result<void>> Coordinator::apply(Change change, Purpose purpose, Basis basis) {
    return submit(std::move(change), purpose, basis, false);
}

Task<Result<void>> Coordinator::submit(Change change, Purpose purpose, Basis basis, bool is_from_store) {
    if (is_stopped()) co_return shutting_down();
    const auto request = std::make_shared<Request>();
    request->change = std::move(change);
    request->purpose = purpose;
    request->basis = basis;
    request->is_from_store = is_from_store;
    waiting_.push_back(request);
    wake();
    co_return co_await request->done.wait();
}

Task<Result<State>> Coordinator::state_after(Id id, Change change) {
    last_request_ = clock_.now();
    Lookup found;
    std::optional<Binding> contested;
    const Change look = [&](Book& book) {
        if (change) change(book);
        found = book.find(id);
        const bool is_contested = change && found.state == State::kOpen && book.contested().contains(id);
        contested = is_contested ? std::optional{book.contested().at(id)} : std::nullopt;
    };
    Result<void> applied =
        co_await apply(look, Purpose::kMakesRoom, change ? Basis::kRecordAndStream : Basis::kRecentRecord);
    if (applied && contested) {
        applied = co_await resolve(std::move(*contested), true);
        if (applied) applied = co_await apply(look);
    }
    // A decision holds for good, so only these two answers could be wrong if the record lags.
    if (applied && !change && (found.state == State::kOpen || found.state == State::kUnknown))
        applied = co_await apply(look);
    if (!applied && applied.error().is(ErrorCode::kNotFound)) co_return State::kUnknown;
    MR_CO_TRY_VOID(applied);
    for (const std::uint64_t number : found.unless_in_pages) {
        const Result<records::AbortedPageRecord> page = co_await context_.store.page(name_, number);
        if (!page && !page.error().is(ErrorCode::kNotFound)) co_return page.error();
        if (!page || id != Id::of(page->stream(), id.epoch(), id.number(page->stream()))) co_return State::kUnknown;
        if (lists(page->steps(), id.number(page->stream()))) co_return State::kAborted;
    }
    co_return found.state;
}

Task<Result<void>> Coordinator::find_whole(std::vector<Id> ids, std::vector<std::int64_t> sizes) {
    std::map<Id, std::int64_t> doubted;
    store::SharedStream stream;
    const Change look = [&](Book& book) {
        stream = book.state().stream;
        for (std::size_t i = 0; i < std::min(ids.size(), sizes.size()); ++i) {
            if (sizes[i] >= 0 && book.is_doubted(ids[i])) doubted[ids[i]] = sizes[i];
        }
    };
    if (state_) {
        Book book{*state_};
        look(book);
    } else if (!sizes.empty()) {
        const Result<void> read = co_await apply(look, Purpose::kMakesRoom, Basis::kRecentRecord);
        if (!read) co_return read.error().is(ErrorCode::kNotFound) ? ok() : read;
    }
    for (const auto& [id, size] : doubted) {
        const Result<std::int64_t> stored = co_await segments_.size_of(name_, stream, id);
        if (!stored) co_return Error{ErrorCode::kUnavailable, stored.error().detail()};
        const Change note = [id](Book& book) { book.note_whole(id); };
        if (*stored == size) MR_CO_TRY_VOID(co_await apply(note));
    }
    co_return ok();
}

Task<Result<std::vector<State>>> Coordinator::commit(std::vector<Id> ids) {
    last_request_ = clock_.now();
    std::vector<State> states(ids.size());
    const Change commit_all = [&](Book& book) {
        for (std::size_t i = 0; i < ids.size(); ++i) {
            book.commit(ids[i], "", 0);
            states[i] = book.find(ids[i]).state;
        }
    };
    const Result<void> applied = co_await apply(commit_all);
    if (!applied && applied.error().is(ErrorCode::kNotFound)) co_return std::vector(ids.size(), State::kUnknown);
    MR_CO_TRY_VOID(applied);
    // A page of aborts may contradict the state kCommitted. Only a bound transaction is still open.
    for (std::size_t i = 0; i < ids.size(); ++i) {
        if (states[i] != State::kCommitted && states[i] != State::kOpen) continue;
        const Change again = [id = ids[i]](Book& book) { book.commit(id, "", 0); };
        const Result<State> state = co_await state_after(ids[i], states[i] == State::kOpen ? again : Change{});
        if (!state) co_return Error{state.error()}.with_unknown_fate();
        states[i] = *state;
    }
    co_return states;
}

// ---- Rounds ----

Task<void> Coordinator::run() {
    while (!is_stopped()) {
        woken_ = false;
        const Result<void> done = co_await round();
        const bool is_gone = !done && done.error().is(ErrorCode::kNotFound);
        if (!done && !is_gone) note_failure(done.error());
        if (waiting_.empty() && (is_gone || may_retire())) break;
        if (done) start_workers();
        if (done && Book{*state_}.needs_roll()) co_await roll();
        co_await wait_for_work();
    }
    stop();
    for (const auto& request : std::exchange(waiting_, {})) request->done.set(shutting_down());
    show(0, 0);
    co_await workers_.close();
}

Task<Result<void>> Coordinator::round() {
    const Requests requests = std::exchange(waiting_, {});
    Result<void> result;
    for (int attempt = 0; attempt < kRoundAttempts; ++attempt) {
        result = co_await try_round(requests);
        if (result) break;
        state_.reset();
        if (!result.error().is(ErrorCode::kVersionMismatch)) break;
    }
    // A full disk refuses new transactions. The other changes get a round of their own.
    const auto is_new = [](const auto& request) { return request->purpose == Purpose::kOrdinary; };
    const bool split = !result && result.error().is(ErrorCode::kNoSpace) && std::ranges::any_of(requests, is_new);
    for (const auto& request : requests) {
        if (split && !is_new(request)) {
            waiting_.push_back(request);
        } else {
            request->done.set(result);
        }
    }
    if (!requests.empty()) co_await yield();  // create() registers its id before the next round
    co_return result;
}

Task<Result<void>> Coordinator::try_round(const Requests& requests) {
    const bool reloads = std::exchange(stale_, false) || !state_;
    if (reloads) {
        MR_CO_TRY(state_, co_await context_.store.load(name_));
    }
    Book book{*state_};
    if (reloads) used_.keep_unfinished(book);
    const bool finishes = reloads || clock_.now() >= finish_by_ ||
                          !std::ranges::all_of(requests, [](const auto& request) { return request->is_from_store; });
    const std::set<Id> finished = finishes ? merged_ : std::set<Id>{};
    book.finish_commits(finished);
    const std::size_t withdrawn = spares_.withdraw(book, clock_.now());
    Purpose purpose = Purpose::kMakesRoom;
    Basis basis = Basis::kRecentRecord;
    for (const auto& request : requests) {
        request->change(book);
        basis = std::max(basis, request->basis);
        if (request->purpose == Purpose::kOrdinary) purpose = Purpose::kOrdinary;
    }
    leases_.tick(book, clock_.now());
    if (store::unfinished_count(state_->record) > 0) last_unfinished_ = clock_.now();
    if (state_->listed && clock_.now() - last_unfinished_ >= kUnlistAfter) state_->changed = state_->unlist = true;
    const bool changed = std::exchange(state_->changed, false);
    book.follow_stream();
    // Calls interrupt the polls of wait_for_work(), so they must notice the end of a workflow that holds commits up.
    const bool is_blocked = state_->record.admitted() == 0 && !state_->record.committing().empty();
    if (state_->changed || is_blocked) basis = Basis::kRecordAndStream;
    state_->changed = state_->changed || changed;
    const Spares::List made =
        state_->changed && context_.holds(name_) ? spares_.make(book, clock_.now()) : Spares::List{};
    if (state_->changed || !requests.empty()) {
        // Spares are new transactions, so a seal must see them, and a full disk must refuse them.
        const Result<void> saved =
            co_await context_.store.save(name_, *state_, made.empty() ? purpose : Purpose::kOrdinary,
                                         made.empty() ? basis : Basis::kRecordAndStream);
        if (!saved && saved.error().is(ErrorCode::kNoSpace) && !made.empty()) {
            spares_.want_none();
            co_return Error{ErrorCode::kVersionMismatch, saved.error().detail()};
        }
        MR_CO_TRY_VOID(saved);
    }
    listed_ = state_->listed;
    spares_.saved(state_->stream, withdrawn, made);
    used_.forget(finished);
    for (const Id id : finished) merged_.erase(id);
    for (const auto& [id, binding] : book.contested()) contested_.insert(id);

    const Book::Tally& tally = book.tally();
    context_.metrics.committed.add(tally.committed);
    context_.metrics.aborted.add(tally.aborted);
    context_.metrics.expired.add(tally.expired);
    show(std::max(0, state_->record.open_size() - static_cast<int>(spares_.size())), state_->record.committing_size());
    if (tally.expired > 0) MR_LOG_INFO("transactions expired", {"stream", name_.to_string()}, {"count", tally.expired});
    co_return ok();
}

// Commits may wait for a workflow on another controller, which does not report its end.
Task<void> Coordinator::wait_for_work() {
    const bool is_blocked = !state_ || (state_->record.admitted() == 0 && !state_->record.committing().empty());
    if (!is_blocked) polls_.reset();
    if (woken_ || !waiting_.empty()) co_return;
    Backoff longer = polls_;
    const MonotonicTime due = merged_.empty() ? leases_.next_tick() : std::min(leases_.next_tick(), finish_by_);
    const bool notified = co_await work_.wait_until(clock_, is_blocked ? clock_.now() + longer.next() : due);
    if (notified || !is_blocked) co_return;
    polls_ = longer;
    stale_ = true;
}

bool Coordinator::may_retire() const {
    if (clock_.now() - last_request_ < kRetireAfter) return false;
    return !context_.holds(name_) || (state_ && !state_->listed);
}

// ---- Merges and deletions ----

void Coordinator::start_workers() {
    const int width = state_->stream->record.current().segments_size();
    const auto start = [&](Worker& worker, const auto& list, int count) {
        if (worker.busy || count == 0) return;
        Batch batch{name_, state_->stream};
        int segments = 0;
        for (int i = 0; i < count && std::ssize(batch.transactions) < kBatchTransactionsMax; ++i) {
            const Id id = batch.id_of(list[i]);
            if (&worker == &merger_ && merged_.contains(id)) continue;
            Visits visits = used_.visits(id, list[i]);
            segments += visits ? static_cast<int>(visits->size()) : width;
            if (segments > kBatchSegmentsMax && !batch.transactions.empty()) break;
            batch.transactions.push_back(list[i]);
            batch.visits.push_back(std::move(visits));
        }
        if (batch.transactions.empty()) return;
        worker.busy = true;
        workers_.spawn(context_.runtime.executor, [this, &worker, batch = std::move(batch)]() mutable {
            return finish(worker, std::move(batch));
        });
    };
    const records::TransactionsRecord& record = state_->record;
    start(merger_, record.committing(), static_cast<int>(record.admitted()));
    start(deleter_, record.aborting(), record.aborting_size());
    start_resolver();
}

Task<void> Coordinator::finish(Worker& worker, Batch batch) {
    std::set<Id> ids;
    for (const records::TransactionRecord& one : batch.transactions) ids.insert(batch.id_of(one));
    Result<void> done;
    if (&worker == &merger_) {
        const std::uint32_t epoch = batch.stream->record.current().epoch();
        done = co_await segments_.merge(std::move(batch));
        has_met_seal_ = !done && (has_met_seal_ || done.error().is(ErrorCode::kSealed));
        if (done) {
            merged_.merge(ids);
            finish_by_ = clock_.now() + kFinishWithin;
        } else if (done.error().is(ErrorCode::kSealed)) {
            // The next attempt repeats this if it fails.
            (void)co_await replace_sealed(context_.streams, name_, epoch, now_ms());
            context_.engine.kick(name_);
        }
    } else {
        done = co_await segments_.remove(std::move(batch));
        const Change note = [&](Book& book) { book.finish_aborts(ids, now_ms()); };
        if (done) done = co_await apply(note, Purpose::kMakesRoom, Basis::kRecord);
        if (done) used_.forget(ids);
    }
    co_await rest_after(worker, std::move(done));
}

Task<void> Coordinator::rest_after(Worker& worker, Result<void> done) {
    worker.failures = done ? 0 : worker.failures + 1;
    if (done) worker.backoff.reset();
    if (!done && !is_stopped()) {
        context_.metrics.failures.add();
        if (worker.failures >= kFailuresBeforeWarning) note_failure(done.error());
        co_await stopping_.wait_until(clock_, clock_.now() + worker.backoff.next());
        stale_ = true;
    }
    worker.busy = false;
    wake();
}

Task<void> Coordinator::roll() {
    store::StoredTransactions state = *std::exchange(state_, std::nullopt);
    const Result<void> begun = co_await begin_roll(context_.streams, name_, std::move(state), now_ms(), has_met_seal_);
    // Kick even after a failure, because the write may have taken effect.
    context_.engine.kick(name_);
    if (begun) {
        context_.metrics.rolls.add();
        polls_.reset();
    } else if (!begun.error().is(ErrorCode::kVersionMismatch)) {
        context_.metrics.failures.add();
        note_failure(begun.error());
    }
}

// ---- Housekeeping ----

void Coordinator::note_failure(const Error& error) {
    if (is_stopped() || !warnings_.line(clock_.now())) return;
    MR_LOG_WARN("transactions are held up", {"stream", name_.to_string()}, {"reason", error.to_string()});
}

void Coordinator::show(int open, int committing) {
    context_.metrics.open.add(open - std::exchange(shown_open_, open));
    context_.metrics.committing.add(committing - std::exchange(shown_committing_, committing));
}

void Coordinator::wake() {
    woken_ = true;
    work_.notify_all();
}

void Coordinator::refresh() {
    stale_ = true;
    last_request_ = clock_.now();
    wake();
}

void Coordinator::stop() {
    workers_.shut();
    stopping_.notify_all();
    wake();
}

}  // namespace millrace::controller::transactions
