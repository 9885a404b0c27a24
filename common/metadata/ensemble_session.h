// SPDX-License-Identifier: Apache-2.0
//
// The transport-independent part of a client session with an ensemble. It tracks running calls, watches, the order of
// writes, and the fate of writes whose reply was lost (write_slots.h). A transport derives from EnsembleSession, sends
// the requests, and reports replies, events and connection state in the order that the ensemble sent them.
// EnsembleStore wraps the session as a MetadataStore.
// Thread rule: the runtime's executor.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "common/metadata/metadata_store.h"
#include "common/metadata/watch_table.h"
#include "common/metadata/write_slots.h"
#include "common/runtime/gate.h"
#include "common/runtime/runtime.h"
#include "common/runtime/signal.h"

namespace millrace::metadata {

struct SessionRequest {
    enum class Kind : std::uint8_t { kGet, kStat, kChildren, kAccess, kMulti, kClose };
    Kind kind = Kind::kGet;
    std::string path;                   // reads only
    bool watch = false;                 // reads only
    bool latest = false;                // reads only: Freshness::kLatest
    std::vector<Operation> operations;  // kMulti only
    Nonce nonce;                        // kMulti only, if it uses a write slot
};

struct SessionReply {
    std::optional<Error> error;
    std::optional<Node> node;        // for kGet and kStat; empty if kStat found no node
    std::vector<std::string> names;  // the children; for kAccess, the schemes in the access list
    ChangeId change;
};

class EnsembleSession {
public:
    using Kind = SessionRequest::Kind;

    explicit EnsembleSession(Runtime runtime) : runtime_{runtime} {}
    EnsembleSession(const EnsembleSession&) = delete;
    EnsembleSession& operator=(const EnsembleSession&) = delete;
    virtual ~EnsembleSession() = default;

    Task<SessionReply> call(SessionRequest request, Watcher watcher = {});
    Task<Result<ChangeId>> multi(std::vector<Operation> operations, Nonce nonce);
    Task<Result<std::optional<ChangeId>>> fate_of(Nonce nonce);
    Task<SessionState> state_changed(SessionState seen, Deadline deadline);
    // Ends the session locally, and on the ensemble too if it is reachable.
    virtual Task<void> close() = 0;

    // Tests the connected server, and moves the session to another one if it is silent. Does not wait.
    virtual void doubt_server() {}

    // Expires the session locally: fails every call and notifies every watcher.
    void end();

    SessionId session() const { return session_; }
    SessionState state() const { return state_; }
    Runtime& runtime() { return runtime_; }
    Nonce new_nonce();

protected:
    struct Pending {
        Kind kind = Kind::kGet;
        std::string path;
        Watcher watcher;
        OneShot<SessionReply> reply;
    };
    // The watched paths, grouped as in a SetWatches request.
    struct Watched {
        std::vector<std::string> nodes;    // existed when last read
        std::vector<std::string> missing;  // did not exist when last read
        std::vector<std::string> parents;  // watched for changes to their children
    };

    // ---- Implemented by the transport ----

    // Called only while connected. The transport must follow up with replied() or fail_calls().
    virtual void send(std::uint64_t number, SessionRequest request) = 0;
    // Validates a multi before it is sent. An error rejects the multi.
    virtual Task<Result<void>> admit(const std::vector<Operation>& operations);
    // Ensures that later reads see every write that took effect before the session connected.
    virtual Task<Result<void>> catch_up();
    virtual Error no_connection(Fate fate = Fate::kNotApplied) const;

    // ---- Called by the transport ----

    void connected(SessionId session);
    void suspended();
    void replied(std::uint64_t number, SessionReply reply);
    void told(EventKind kind, std::string path);
    // Fails all running calls immediately. Writes fail with Fate::kUnknown.
    void fail_calls();

    // ---- Helpers for the transport ----

    // Sends the request at once and returns the object that will receive the reply.
    std::shared_ptr<Pending> begin(SessionRequest request, Watcher watcher = {});
    // Creates the session's write slots. Leaves existing nodes unchanged.
    Task<Result<void>> make_slots(Deadline deadline);
    // Retries a multi, without a write slot, until it succeeds or finds that its node already exists.
    Task<Result<void>> retry_until_answered(std::vector<Operation> operations, Deadline deadline);
    // Writes an empty multi, which acts as a barrier after the session's earlier writes.
    Task<Result<void>> write_nothing();
    Watched watched() const;
    const WatchTable& watches() const { return watches_; }
    std::size_t calls() const { return pending_.size(); }
    Error over(Fate fate = Fate::kNotApplied) const;

    Runtime runtime_;

private:
    Task<Result<ChangeId>> write(std::vector<Operation> operations, Nonce nonce);
    // For the session's own writes, whose fate no caller asks for.
    Task<Result<void>> write_and_forget(std::vector<Operation> operations);
    Task<Error> leave_last_version(std::string path);
    Task<Result<ChangeId>> send_in_turn(std::vector<Operation> operations, Nonce nonce);
    Error refusal() const { return state_ == SessionState::kExpired ? over() : no_connection(); }

    SessionId session_;
    SessionState state_ = SessionState::kSuspended;
    Signal changed_;
    std::uint64_t last_call_ = 0;
    std::map<std::uint64_t, std::shared_ptr<Pending>> pending_;
    WatchTable watches_;
    std::set<std::string> missing_;  // watched paths that did not exist when last read
    std::optional<WriteSlots> slots_;
    std::uint64_t tickets_ = 0;
    std::uint64_t serving_ = 0;
    Signal turn_;
};

// Lets another coroutine end an attempt to open a session, which may wait for as long as the ensemble does not answer.
class Opening {
public:
    void stop() {
        stopped_ = true;
        if (const auto session = session_.lock()) session->end();
    }
    bool stopped() const { return stopped_; }
    // The attempt calls this to register the session that stop() must end.
    void waits_for(const std::shared_ptr<EnsembleSession>& session) { session_ = session; }

private:
    bool stopped_ = false;
    std::weak_ptr<EnsembleSession> session_;
};

// close() must have completed before destruction.
class EnsembleStore : public MetadataStore {
public:
    explicit EnsembleStore(std::shared_ptr<EnsembleSession> session) : session_{std::move(session)} {}

    Nonce new_nonce() override { return session_->new_nonce(); }
    Task<Result<std::optional<ChangeId>>> fate_of(Nonce nonce) override;
    SessionId session() const override { return session_->session(); }
    SessionState state() const override { return session_->state(); }
    Task<SessionState> state_changed(SessionState seen, Deadline deadline) override {
        return session_->state_changed(seen, deadline);
    }
    // Ends the session. Ephemeral nodes disappear at once if the ensemble is reachable, otherwise after the session
    // timeout. May be called again.
    Task<void> close();
    void doubt_server() { session_->doubt_server(); }

protected:
    EnsembleSession& ensemble_session() { return *session_; }

private:
    Task<Result<Node>> do_get(std::string path, ReadOptions options) override;
    Task<Result<std::optional<Stat>>> do_stat(std::string path, ReadOptions options) override;
    Task<Result<std::vector<std::string>>> do_children(std::string path, ReadOptions options) override;
    Task<Result<ChangeId>> do_multi(std::vector<Operation> operations, Nonce nonce, Purpose purpose) override;

    Task<SessionReply> read(SessionRequest::Kind kind, std::string path, ReadOptions options);
    Result<Gate::Pass> enter();

    std::shared_ptr<EnsembleSession> session_;
    Gate gate_;
};

}  // namespace millrace::metadata
