// SPDX-License-Identifier: Apache-2.0
//
// The interface to all metadata: one session's view of a tree of small versioned values, changed by compare-and-set. It
// promises only ZooKeeper's weakest guarantees, so code written against it runs on every implementation.
//
// Paths look like "/a/b", without a trailing slash. A parent must exist before its child; "/" always exists. The
// subtree "/.mr" is reserved for implementations. Listings are not paginated. There are no sequential nodes, because a
// create of unknown fate would also have an unknown name; keep a counter with compare-and-set instead.
//
// Limits: 8 KiB per path, 512 KiB per value, 1,000 children per node. A multi (a transaction) holds at most 1,000
// operations and 1,000,000 bytes, counting paths, values and 128 bytes per operation.
//
// Order. Writes are linearizable: each takes effect atomically between its call and its completion. One session's
// writes take effect in call order. A read may be stale, but it always reflects:
// - everything that this session's completed reads have seen;
// - this session's completed writes;
// - with Freshness::kLatest, every session's writes that completed before the call.
// Exception: for a few seconds after an ensemble changes its leader, kLatest can miss the newest writes of other
// sessions. So make decisions with compare-and-set. To require that a node is absent, create and remove it in the same
// multi.
//
// Unknown outcomes. A write that fails with Fate::kUnknown may have taken effect, and may still do so until the session
// reconnects. Every write carries a nonce. While the session lives, fate_of() uses the nonce to find the outcome of a
// recent write. Most code should use SettledStore (settled_store.h), which does this automatically.
//
// Sessions. kConnected <-> kSuspended -> kExpired. While a session is suspended, calls fail with kUnavailable, and the
// ensemble may already have expired it. Expiry is final: every call fails with kClosed, and the session's ephemeral
// nodes are gone or soon will be. close() also expires the session.
//
// Thread rule: the executor of the session's runtime; calls may overlap.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "common/base/purpose.h"
#include "common/base/result.h"
#include "common/base/strong_id.h"
#include "common/base/unique_function.h"
#include "common/runtime/deadline.h"
#include "common/runtime/task.h"

namespace millrace::metadata {

// A node's version starts at 0 and increases by one with each set. In an ensemble, 0 follows kLastVersion, so compare
// versions only for equality. A write that expects kLastVersion fails there with kVersionMismatch, as if another
// session had just written the same value again: read the node, and retry.
using Version = StrongId<std::int64_t, struct VersionTag>;
inline constexpr Version kAnyVersion{-1};
inline constexpr Version kLastVersion{0xFFFF'FFFF};

// Identifies a write. Ids increase in commit order, may have gaps and are never reused. 0: none.
using ChangeId = StrongId<std::uint64_t, struct ChangeIdTag>;
// 0 means no session.
using SessionId = StrongId<std::uint64_t, struct SessionIdTag>;
// The writer's unique tag for a write; 0: none. See MetadataStore::new_nonce().
using Nonce = StrongId<std::uint64_t, struct NonceTag>;

struct Stat {
    Version version;
    std::uint32_t children = 0;
    SessionId ephemeral_owner;  // 0 if the node is persistent
    // The write that created the node. It changes if the node is removed and created again.
    ChangeId created;
    // The last write that created the node or set its value.
    ChangeId changed;
    // The last write that created the node, or created or removed one of its children.
    ChangeId children_changed;

    bool operator==(const Stat&) const = default;
};

struct Node {
    std::string value;
    Stat stat;
};

enum class Lifetime : std::uint8_t {
    kPersistent,
    kEphemeral,  // removed when its creator's session ends; cannot have children
};

struct Create {
    std::string path;
    std::string value;
    Lifetime lifetime = Lifetime::kPersistent;
};
struct Set {
    std::string path;
    std::string value;
    Version expected = kAnyVersion;
};
struct Remove {
    std::string path;
    Version expected = kAnyVersion;
};
struct Check {
    std::string path;
    Version expected = kAnyVersion;
};
using Operation = std::variant<Create, Set, Remove, Check>;

const std::string& path_of(const Operation& operation);

enum class EventKind : std::uint8_t {
    kCreated,
    kChanged,
    kDeleted,
    kChildrenChanged,
    kSessionLost,  // the session expired or closed; no more events follow
};
std::string_view to_string(EventKind kind);

struct WatchEvent {
    EventKind kind = EventKind::kSessionLost;
    std::string path;
};

// Called once, on the executor, never inside the call that set the watch.
using Watcher = UniqueFunction<void(WatchEvent)>;

enum class Freshness : std::uint8_t { kSession, kLatest };

struct ReadOptions {
    Freshness freshness = Freshness::kSession;
    // A successful read sets the watcher; a failed read drops it without a call. The watcher reports these events:
    // - get():      the node's value changes, or it is deleted;
    // - stat():     the same, or the node is created (a stat of no node succeeds);
    // - children(): a child is created or deleted, or the node itself is deleted.
    // The watcher runs before any call of this session completes that shows the change, or that follows it in the order
    // of writes. It stays set while the session is suspended, and reports the net change after the session reconnects:
    // a node that was deleted and created again is kChanged, and one that was created and deleted again has not
    // changed. So read the node again, and rely on that read.
    Watcher watcher = {};
};

enum class SessionState : std::uint8_t { kConnected, kSuspended, kExpired };
std::string_view to_string(SessionState state);

class MetadataStore {
public:
    virtual ~MetadataStore() = default;

    // Errors of all reads:
    // - kNotFound: the node does not exist (get and children only).
    // - kInvalidArgument: the path is illegal.
    // - kUnavailable: retry.
    // - kClosed: the session has ended.
    // - kTooLarge: the session already has thousands of watches.
    // - kIo, kCorrupt: embedded store only.
    Task<Result<Node>> get(std::string path, ReadOptions options = {});
    // Returns nothing if the node does not exist.
    Task<Result<std::optional<Stat>>> stat(std::string path, ReadOptions options = {});
    // Names of the children, sorted.
    Task<Result<std::vector<std::string>>> children(std::string path, ReadOptions options = {});

    // Applies the operations atomically and durably. Each operation sees the effects of those before it. An empty multi
    // does nothing and has no change id. `nonce` must be unused; by default the store generates one. A store with a
    // nearly full disk still accepts Purpose::kMakesRoom.
    // An error's detail names the failed operation's path. kUnavailable and kClosed may have either fate. These errors
    // mean that nothing was applied:
    // - kNotFound: the node of a set, remove or check is missing, or the parent of a create.
    // - kFailedPrecondition: a remove found children, or a create found an ephemeral parent.
    // - kAlreadyExists, kVersionMismatch, kTooLarge, kInvalidArgument, kNoSpace.
    Task<Result<ChangeId>> multi(std::vector<Operation> operations, Nonce nonce = {},
                                 Purpose purpose = Purpose::kOrdinary);

    Task<Result<ChangeId>> create(std::string path, std::string value, Lifetime lifetime = Lifetime::kPersistent);
    Task<Result<ChangeId>> set(std::string path, std::string value, Version expected);
    Task<Result<ChangeId>> remove(std::string path, Version expected = kAnyVersion);

    // Returns a random nonce. Two nonces, of any sessions, collide with a probability of 1 in 2^64.
    virtual Nonce new_nonce() = 0;
    // Returns the final outcome of one of this session's multis that failed with unknown fate. Empty means that the
    // multi did not take effect and never will, so the caller may resend it with a new nonce. Errors:
    // - kNotFound: the fate was never unknown, was already reported, or was forgotten (see kUnsettledMax).
    // - kUnavailable: retry.
    // - kClosed: the session has ended, so the outcome can no longer be determined.
    // - kCorrupt.
    virtual Task<Result<std::optional<ChangeId>>> fate_of(Nonce nonce) = 0;

    virtual SessionId session() const = 0;
    virtual SessionState state() const = 0;
    // Waits until the state differs from `seen` or the deadline passes, and returns the state.
    virtual Task<SessionState> state_changed(SessionState seen, Deadline deadline) = 0;

private:
    // Implementations may assume legal, unreserved paths, a nonce, and a non-empty multi within the limits.
    virtual Task<Result<Node>> do_get(std::string path, ReadOptions options) = 0;
    virtual Task<Result<std::optional<Stat>>> do_stat(std::string path, ReadOptions options) = 0;
    virtual Task<Result<std::vector<std::string>>> do_children(std::string path, ReadOptions options) = 0;
    virtual Task<Result<ChangeId>> do_multi(std::vector<Operation> operations, Nonce nonce, Purpose purpose) = 0;
};

// A session remembers at least this many multis of unknown fate for fate_of(). It forgets the oldest first.
inline constexpr std::size_t kUnsettledMax = 32;

}  // namespace millrace::metadata
