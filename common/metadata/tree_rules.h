// SPDX-License-Identifier: Apache-2.0
//
// The rules for applying a multi to a tree and for the watch events that result. Every implementation that stores its
// own nodes uses them. Pure; any thread.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "common/metadata/metadata_store.h"

namespace millrace::metadata {

inline constexpr std::size_t kMaxPathBytes = 8 * 1024;
inline constexpr std::size_t kMaxValueBytes = 512 * 1024;
inline constexpr std::size_t kMaxChildren = 1000;
// Limits of one multi. They fit into one message of the most restrictive implementation.
inline constexpr std::size_t kMaxMultiOperations = 1000;
inline constexpr std::size_t kMaxMultiBytes = 1'000'000;
// Overhead per operation, on top of its path and value. It covers the framing and the path prefix.
inline constexpr std::size_t kOperationBytes = 128;

// Implementations keep their private nodes below this path.
inline constexpr std::string_view kReservedRoot = "/.mr";

// A valid path is "/" or like "/a/b", with at most kMaxPathBytes in total. Each name has 1..1,024 bytes, contains no
// '/' or NUL, and is not "." or "..".
Result<void> check_path(std::string_view path);
// Like check_path(), but also rejects reserved paths.
Result<void> check_user_path(std::string_view path);
// REQUIRES: a legal path other than "/".
std::string_view parent_of(std::string_view path);
std::string_view name_of(std::string_view path);

// Checks a caller's multi against the limits above.
Result<void> check_bounds(const std::vector<Operation>& operations);

// Gives the rules read access to a stored tree.
class StatReader {
public:
    virtual ~StatReader() = default;
    // `path` is legal; "/" always exists. The rules read each operation's path and, for creates and removes, its
    // parent.
    virtual Result<std::optional<Stat>> read(std::string_view path) = 0;
};

// The effect of one operation. kDeleted fires both the node's watches and its child watches.
struct TreeEvent {
    EventKind kind;
    std::string path;
};

// The pending changes of a group of multis that will be written together, layered over a stored tree.
class TreeChanges {
public:
    // With `wraps`, version 0 follows kLastVersion, as in ZooKeeper.
    explicit TreeChanges(StatReader& stored, bool wraps = false) : stored_{stored}, wraps_{wraps} {}

    // Applies the whole multi, or changes nothing and returns the reason. `id` must increase with each call.
    Result<std::vector<TreeEvent>> apply(const std::vector<Operation>& operations, SessionId session, ChangeId id);

    struct Change {
        std::optional<Stat> stat;          // empty if the node was removed
        std::optional<std::string> value;  // empty if the value is unchanged
    };
    // The changes by path. Includes "/" if its children changed.
    const std::map<std::string, Change>& changed() const { return changed_; }

private:
    using Changed = std::map<std::string, Change>;
    struct Multi {
        SessionId session;
        ChangeId id;
        Changed pending;
        std::vector<TreeEvent> events;
    };

    Result<void> apply_one(const Operation& operation, Multi& multi);
    Result<void> create(const Create& create, Multi& multi);
    // Returns the path's pending change for further editing, or null if the node does not exist.
    Result<Change*> find(std::string_view path, Multi& multi);
    // REQUIRES: `parent` exists, and find() was called for it.
    static void child_changed(std::string_view parent, int by, Multi& multi);

    StatReader& stored_;
    bool wraps_;
    Changed changed_;
};

}  // namespace millrace::metadata
