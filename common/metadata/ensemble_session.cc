// SPDX-License-Identifier: Apache-2.0
#include "common/metadata/ensemble_session.h"

#include <utility>

namespace millrace::metadata {

namespace {

// ZooKeeper's versions have 32 bits, and it takes the last of them for "any version".
bool ensemble_can_check(const Operation& operation) {
    return std::visit(
        [](const auto& one) {
            if constexpr (requires { one.expected; }) {
                return one.expected >= kAnyVersion && one.expected < kLastVersion;
            } else {
                return true;
            }
        },
        operation);
}

}  // namespace

Task<Result<void>> EnsembleSession::admit(const std::vector<Operation>&) { co_return ok(); }
Task<Result<void>> EnsembleSession::catch_up() { co_return ok(); }

Error EnsembleSession::no_connection(Fate fate) const {
    return {ErrorCode::kUnavailable, "the metadata session has no connection", fate};
}

Error EnsembleSession::over(Fate fate) const { return {ErrorCode::kClosed, "the metadata session is over", fate}; }

Nonce EnsembleSession::new_nonce() {
    std::uint64_t nonce = 0;
    while (nonce == 0) nonce = runtime_.random.next();
    return Nonce{nonce};
}

// ---- Calls ----

std::shared_ptr<EnsembleSession::Pending> EnsembleSession::begin(SessionRequest request, Watcher watcher) {
    auto pending = std::make_shared<Pending>();
    if (state_ != SessionState::kConnected) {
        SessionReply refused;
        refused.error = refusal();
        pending->reply.set(std::move(refused));
        return pending;
    }
    request.watch = static_cast<bool>(watcher);
    pending->kind = request.kind;
    pending->path = request.path;
    pending->watcher = std::move(watcher);
    const std::uint64_t number = ++last_call_;
    pending_.emplace(number, pending);
    send(number, std::move(request));
    return pending;
}

Task<SessionReply> EnsembleSession::call(SessionRequest request, Watcher watcher) {
    const std::shared_ptr<Pending> pending = begin(std::move(request), std::move(watcher));
    co_return co_await pending->reply.wait();
}

Task<Result<ChangeId>> EnsembleSession::multi(std::vector<Operation> operations, Nonce nonce) {
    for (const Operation& operation : operations) {
        if (!ensemble_can_check(operation)) co_return co_await leave_last_version(path_of(operation));
    }
    co_return co_await write(std::move(operations), nonce);
}

// Moves a node from the last version to 0, with the same value, and returns the error for the write that expected it.
Task<Error> EnsembleSession::leave_last_version(std::string path) {
    SessionRequest request;
    request.kind = Kind::kGet;
    request.path = path;
    request.latest = true;
    SessionReply found = co_await call(std::move(request));
    if (found.error) co_return std::move(*found.error);
    if (found.node->stat.version == kLastVersion) {
        // Only the last version leads to 0, so the check undoes the set if the node has changed meanwhile.
        std::vector<Operation> step{Set{path, std::move(found.node->value)}, Check{path, Version{0}}};
        const Result<void> moved = co_await write_and_forget(std::move(step));
        if (!moved) co_return moved.error();
    }
    co_return Error{ErrorCode::kVersionMismatch, path + " does not have the expected version"};
}

Task<Result<ChangeId>> EnsembleSession::write(std::vector<Operation> operations, Nonce nonce) {
    // Tickets keep the multis in call order, and the slots limit how many are in flight.
    const std::uint64_t ticket = tickets_++;
    Result<void> admitted = co_await admit(operations);
    while (ticket != serving_ || slots_->full()) co_await turn_.wait();
    ++serving_;
    turn_.notify_all();
    if (!admitted) co_return std::move(admitted).error();
    if (state_ != SessionState::kConnected) co_return refusal();
    co_return co_await send_in_turn(std::move(operations), nonce);
}

Task<Result<ChangeId>> EnsembleSession::send_in_turn(std::vector<Operation> operations, Nonce nonce) {
    slots_->begin(nonce, operations);
    SessionRequest request;
    request.kind = Kind::kMulti;
    request.operations = std::move(operations);
    request.nonce = nonce;
    SessionReply reply = co_await call(std::move(request));
    const bool unknown = reply.error && reply.error->fate() == Fate::kUnknown;
    if (unknown)
        slots_->unknown(nonce);
    else
        slots_->ended(nonce);
    turn_.notify_all();
    if (reply.error) co_return std::move(*reply.error);
    co_return reply.change;
}

Task<Result<void>> EnsembleSession::write_nothing() { return write_and_forget({}); }

Task<Result<void>> EnsembleSession::write_and_forget(std::vector<Operation> operations) {
    const Nonce nonce = new_nonce();
    const Result<ChangeId> written = co_await write(std::move(operations), nonce);
    if (written) co_return ok();
    slots_->settled(nonce);
    co_return Error{written.error().code(), written.error().detail()};
}

Task<Result<std::optional<ChangeId>>> EnsembleSession::fate_of(Nonce nonce) {
    if (state_ == SessionState::kExpired) co_return over();
    if (!slots_->where(nonce)) co_return Error{ErrorCode::kNotFound, "no write of unknown outcome has this nonce"};
    MR_CO_TRY_VOID(co_await catch_up());
    // Look up the slot again, because another write may have taken it meanwhile.
    const std::optional<std::string> where = slots_->where(nonce);
    if (!where) co_return Error{ErrorCode::kNotFound, "no write of unknown outcome has this nonce any more"};
    SessionRequest request;
    request.kind = Kind::kGet;
    request.path = *where;
    request.latest = true;
    const SessionReply reply = co_await call(std::move(request));
    if (reply.error) {
        // A slot disappears only when its session ends.
        if (reply.error->is(ErrorCode::kNotFound)) co_return over();
        co_return *reply.error;
    }
    if (!WriteSlots::is_legal(reply.node->value)) {
        co_return Error{ErrorCode::kCorrupt,
                        *where + " has " + std::to_string(reply.node->value.size()) +
                            " bytes that are not a nonce, so the outcome of a write cannot be known"};
    }
    slots_->settled(nonce);
    if (!WriteSlots::holds_nonce(reply.node->value, nonce)) co_return std::optional<ChangeId>{};
    co_return std::optional{reply.node->stat.changed};
}

// ---- The session's slots ----

Task<Result<void>> EnsembleSession::retry_until_answered(std::vector<Operation> operations, Deadline deadline) {
    while (!deadline.passed(runtime_.clock)) {
        SessionRequest request;
        request.kind = Kind::kMulti;
        request.operations = operations;
        const SessionReply reply = co_await call(std::move(request));
        if (!reply.error || reply.error->is(ErrorCode::kAlreadyExists)) co_return ok();
        if (!reply.error->is(ErrorCode::kUnavailable)) co_return *reply.error;
        co_await state_changed(SessionState::kSuspended, deadline);
    }
    co_return no_connection();
}

Task<Result<void>> EnsembleSession::make_slots(Deadline deadline) {
    for (const std::string& parent : WriteSlots::parents(session_)) {
        std::vector<Operation> one;
        one.emplace_back(Create{parent, ""});
        MR_CO_TRY_VOID(co_await retry_until_answered(std::move(one), deadline));
    }
    co_return co_await retry_until_answered(WriteSlots::creation(session_), deadline);
}

// ---- Called by the transport ----

Task<SessionState> EnsembleSession::state_changed(SessionState seen, Deadline deadline) {
    while (state_ == seen && !deadline.passed(runtime_.clock)) {
        co_await changed_.wait_until(runtime_.clock, deadline.when());
    }
    co_return state_;
}

void EnsembleSession::connected(SessionId session) {
    if (state_ == SessionState::kExpired) return;
    if (session_ != session) {
        session_ = session;
        slots_.emplace(session);
    }
    state_ = SessionState::kConnected;
    changed_.notify_all();
}

void EnsembleSession::suspended() {
    if (state_ == SessionState::kExpired) return;
    state_ = SessionState::kSuspended;
    changed_.notify_all();
}

void EnsembleSession::end() {
    if (state_ == SessionState::kExpired) return;
    state_ = SessionState::kExpired;
    fail_calls();
    watches_.lose_all();
    changed_.notify_all();
    turn_.notify_all();
}

void EnsembleSession::fail_calls() {
    const auto pending = std::exchange(pending_, {});
    for (const auto& [number, each] : pending) {
        const Fate fate = each->kind == Kind::kMulti ? Fate::kUnknown : Fate::kNotApplied;
        SessionReply reply;
        reply.error = state_ == SessionState::kExpired ? over(fate) : no_connection(fate);
        each->watcher = nullptr;
        each->reply.set(std::move(reply));
    }
}

void EnsembleSession::replied(std::uint64_t number, SessionReply reply) {
    const auto found = pending_.find(number);
    if (found == pending_.end()) return;
    const std::shared_ptr<Pending> pending = found->second;
    pending_.erase(found);
    if (pending->watcher && !reply.error) {
        const bool children = pending->kind == Kind::kChildren;
        watches_.add(children ? WatchTable::Kind::kChildren : WatchTable::Kind::kNode, pending->path,
                     std::move(pending->watcher));
        if (!children) {
            if (reply.node)
                missing_.erase(pending->path);
            else
                missing_.insert(pending->path);
        }
    }
    pending->reply.set(std::move(reply));
}

void EnsembleSession::told(EventKind kind, std::string path) {
    auto watchers = std::make_shared<std::vector<Watcher>>(watches_.take(kind, path));
    if (kind != EventKind::kChildrenChanged) missing_.erase(path);
    // Posting keeps the order: watchers run after callers with earlier replies, and before callers with later ones.
    post(runtime_.executor, [watchers, kind, path = std::move(path)] {
        for (Watcher& watcher : *watchers) watcher(WatchEvent{kind, path});
    });
}

EnsembleSession::Watched EnsembleSession::watched() const {
    Watched watched;
    for (std::string& path : watches_.paths(WatchTable::Kind::kNode)) {
        (missing_.contains(path) ? watched.missing : watched.nodes).push_back(std::move(path));
    }
    watched.parents = watches_.paths(WatchTable::Kind::kChildren);
    return watched;
}

// ---- The store ----

Result<Gate::Pass> EnsembleStore::enter() {
    Result<Gate::Pass> pass = gate_.enter();
    if (!pass) return Error{ErrorCode::kClosed, "the metadata session is over"};
    return pass;
}

Task<Result<std::optional<ChangeId>>> EnsembleStore::fate_of(Nonce nonce) {
    MR_CO_TRY(const Gate::Pass pass, enter());
    co_return co_await session_->fate_of(nonce);
}

Task<void> EnsembleStore::close() {
    gate_.shut();
    co_await session_->close();
    co_await gate_.close();
}

Task<SessionReply> EnsembleStore::read(SessionRequest::Kind kind, std::string path, ReadOptions options) {
    SessionRequest request;
    request.kind = kind;
    request.path = std::move(path);
    request.latest = options.freshness == Freshness::kLatest;
    return session_->call(std::move(request), std::move(options.watcher));
}

Task<Result<Node>> EnsembleStore::do_get(std::string path, ReadOptions options) {
    MR_CO_TRY(const Gate::Pass pass, enter());
    SessionReply reply = co_await read(SessionRequest::Kind::kGet, std::move(path), std::move(options));
    if (reply.error) co_return std::move(*reply.error);
    co_return std::move(*reply.node);
}

Task<Result<std::optional<Stat>>> EnsembleStore::do_stat(std::string path, ReadOptions options) {
    MR_CO_TRY(const Gate::Pass pass, enter());
    SessionReply reply = co_await read(SessionRequest::Kind::kStat, std::move(path), std::move(options));
    if (reply.error) co_return std::move(*reply.error);
    co_return reply.node ? std::optional{reply.node->stat} : std::nullopt;
}

Task<Result<std::vector<std::string>>> EnsembleStore::do_children(std::string path, ReadOptions options) {
    MR_CO_TRY(const Gate::Pass pass, enter());
    SessionReply reply = co_await read(SessionRequest::Kind::kChildren, std::move(path), std::move(options));
    if (reply.error) co_return std::move(*reply.error);
    co_return std::move(reply.names);
}

Task<Result<ChangeId>> EnsembleStore::do_multi(std::vector<Operation> operations, Nonce nonce, Purpose) {
    MR_CO_TRY(const Gate::Pass pass, enter());
    co_return co_await session_->multi(std::move(operations), nonce);
}

}  // namespace millrace::metadata
