// SPDX-License-Identifier: Apache-2.0
//
// An in-memory metadata store for tests. It fails only at the calls that a test chooses; simulated_ensemble.h injects
// random faults instead. Stores that share a tree are sessions of one ensemble.
// Thread rule: one executor.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "common/metadata/metadata_store.h"
#include "common/metadata/testing/memory_tree.h"
#include "common/metadata/watch_table.h"
#include "common/runtime/signal.h"

namespace millrace::metadata {

// State shared by the sessions of one ensemble. Each session must outlive its own calls, but not the other sessions.
struct MemoryEnsemble {
    MemoryTree tree;
    ChangeId last_change;
    SessionId last_session;
    std::map<SessionId, WatchTable*> watches;

    void apply(const TreeTransaction& transaction);
};

class MemoryMetadataStore final : public MetadataStore {
public:
    // What happens to a multi.
    enum class Outcome : std::uint8_t {
        kNormal,
        kLost,            // not applied; the caller gets kUnavailable with unknown fate
        kAppliedUnheard,  // applied; the caller gets the same error
        kRefused,         // not applied; the caller gets kUnavailable with Fate::kNotApplied
    };

    explicit MemoryMetadataStore(Clock& clock,
                                 std::shared_ptr<MemoryEnsemble> ensemble = std::make_shared<MemoryEnsemble>());
    ~MemoryMetadataStore() override;

    // `fate` decides the outcome of each multi, given its number from 0. By default, every multi runs normally.
    void set_fate(std::function<Outcome(std::uint64_t)> fate) { fate_ = std::move(fate); }
    // From now on every call fails like a lost connection, as after a crash of the caller's process.
    void cut_off(bool value);
    // Ends the session permanently.
    void expire();

    std::uint64_t multis() const { return multis_; }
    std::uint64_t gets() const { return gets_; }
    std::size_t nodes() const { return ensemble_->tree.paths().size(); }
    // Returns all paths, sorted. For messages and invariant checks.
    std::vector<std::string> paths() const { return ensemble_->tree.paths(); }
    // Bypasses all injected faults. Returns null if the node does not exist.
    const Node* peek(const std::string& path) const { return ensemble_->tree.find(path); }

    Nonce new_nonce() override;
    Task<Result<std::optional<ChangeId>>> fate_of(Nonce nonce) override;
    SessionId session() const override { return session_; }
    SessionState state() const override { return state_; }
    Task<SessionState> state_changed(SessionState seen, Deadline deadline) override;

private:
    Task<Result<Node>> do_get(std::string path, ReadOptions options) override;
    Task<Result<std::optional<Stat>>> do_stat(std::string path, ReadOptions options) override;
    Task<Result<std::vector<std::string>>> do_children(std::string path, ReadOptions options) override;
    Task<Result<ChangeId>> do_multi(std::vector<Operation> operations, Nonce nonce, Purpose purpose) override;

    Result<void> check_connected(Fate fate) const;
    void change_state(SessionState state);

    Clock& clock_;
    std::shared_ptr<MemoryEnsemble> ensemble_;
    SessionId session_;
    SessionState state_ = SessionState::kConnected;
    Signal state_changed_;
    WatchTable watches_;
    std::function<Outcome(std::uint64_t)> fate_;
    std::uint64_t multis_ = 0;
    std::uint64_t gets_ = 0;
    std::uint64_t nonces_ = 0;
    std::map<Nonce, std::optional<ChangeId>> unsettled_;
};

}  // namespace millrace::metadata
