// SPDX-License-Identifier: Apache-2.0
//
// Finds the changed nodes of the controllers' metadata without reading the others. Each controller remembers the paths
// that it has written, in memory. A follower collects them, and reads everything whenever it may have missed one
// (docs/internals/decisions/controllers.md, "Idle streams").
// Thread rule: the session's executor. Lifetime: the session outlives the log, and the log outlives its feeds.
#pragma once

#include <chrono>
#include <deque>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "common/metadata/metadata_store.h"
#include "controller/store/write_recorder.h"
#include "proto/records/cluster.pb.h"

namespace millrace::controller::store {

// Forwards all calls to a session, and notes the paths of its writes.
class ChangeLog final : public metadata::MetadataStore {
public:
    // The log forgets its oldest paths beyond this size, so that an answer fits a gRPC message.
    static constexpr std::size_t kBytesMax = 3 * 1024 * 1024;

    explicit ChangeLog(metadata::MetadataStore& session) : session_{session}, id_{session.new_nonce().number()} {}

    // `seen` is an earlier result, or empty. The result includes every write that has taken effect since then.
    records::MetadataChanges since(const records::MetadataChanges& seen) const;
    WriteRecorder& recorder() { return recorder_; }

    metadata::Nonce new_nonce() override { return session_.new_nonce(); }
    Task<Result<std::optional<metadata::ChangeId>>> fate_of(metadata::Nonce nonce) override;
    metadata::SessionId session() const override { return session_.session(); }
    metadata::SessionState state() const override { return session_.state(); }
    Task<metadata::SessionState> state_changed(metadata::SessionState seen, Deadline deadline) override {
        return session_.state_changed(seen, deadline);
    }

private:
    Task<Result<metadata::Node>> do_get(std::string path, metadata::ReadOptions options) override {
        return session_.get(std::move(path), std::move(options));
    }
    Task<Result<std::optional<metadata::Stat>>> do_stat(std::string path, metadata::ReadOptions options) override {
        return session_.stat(std::move(path), std::move(options));
    }
    Task<Result<std::vector<std::string>>> do_children(std::string path, metadata::ReadOptions options) override {
        return session_.children(std::move(path), std::move(options));
    }
    Task<Result<metadata::ChangeId>> do_multi(std::vector<metadata::Operation> operations, metadata::Nonce nonce,
                                              Purpose purpose) override;
    // Moves the paths of a pending write into the log.
    void note(metadata::Nonce nonce);

    metadata::MetadataStore& session_;
    const std::uint64_t id_;
    std::map<metadata::Nonce, std::vector<std::string>> pending_;  // writes under way, or of unknown fate
    std::deque<metadata::Nonce> unknown_;                          // the latest writes of unknown fate
    std::map<std::string, std::uint64_t> latest_;                  // each path's latest sequence number
    std::map<std::uint64_t, const std::string*> in_order_;         // points into latest_
    std::uint64_t sequence_ = 0;
    std::uint64_t forgotten_ = 0;  // the log lacks the paths up to this sequence number
    std::size_t bytes_ = 0;
    WriteRecorder recorder_;
};

// Empty: anything may have changed.
using ChangedPaths = std::optional<std::vector<std::string>>;

// One follower's view of the changes. This class itself never knows them.
class ChangeFeed {
public:
    // A feed reports that anything may have changed at least this often. That covers changes by hand.
    static constexpr std::chrono::hours kTrustedFor{24};

    // Has no state, so any thread may use it.
    static ChangeFeed& none() {
        static ChangeFeed feed;
        return feed;
    }
    virtual ~ChangeFeed() = default;

    // Returns the paths that have changed since the last call, and perhaps some more. One call at a time.
    virtual Task<ChangedPaths> poll() { co_return std::nullopt; }
    // Ends a running poll().
    virtual Task<void> close() { co_return; }
};

// The feed of a server that has only one controller.
class OwnChanges final : public ChangeFeed {
public:
    OwnChanges(Clock& clock, const ChangeLog& log) : clock_{clock}, log_{log} {}

    Task<ChangedPaths> poll() override;

private:
    Clock& clock_;
    const ChangeLog& log_;
    records::MetadataChanges seen_;
    MonotonicTime trusted_until_;
};

}  // namespace millrace::controller::store
