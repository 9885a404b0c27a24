// SPDX-License-Identifier: Apache-2.0
//
// A state that several processes share. A stream stores snapshots of the state and updates to it, and every process
// applies them in the same order. The stream must never be scaled, and only compact() may truncate it. Java's
// StateSynchronizer can share the state if its serializers produce the same bytes.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "common/base/result.h"

namespace millrace {

// The application's copy of the state. The synchronizer calls it on the caller's thread, and only during its own calls.
// After an error or an exception from restore() or apply(), the synchronizer fails permanently.
class SharedState {
public:
    virtual ~SharedState() = default;

    // Replaces the state. Java may append zero bytes to a snapshot, so its format must show where it ends.
    virtual Result<void> restore(std::string_view snapshot) = 0;
    // The outcome must depend only on the state and the update.
    virtual Result<void> apply(std::string_view update) = 0;
    virtual std::string snapshot() const = 0;
};

// Only one thread may use it at a time. Every call retries for ClientOptions::connect_timeout.
// Errors:
//   kTooLarge     a snapshot, or the updates of one call, exceed 8 MiB
//   kNotFound     the stream was deleted
//   kSealed       the stream was sealed or scaled
//   kCorrupt      the stream holds something else, or has lost its last snapshot
//   kUnavailable  try again; if the fate is kUnknown, fetch() and check whether the update took effect
class StateSynchronizer {
public:
    virtual ~StateSynchronizer() = default;

    // Applies everything that was stored before this call. Returns whether the stream had anything new.
    virtual Result<bool> fetch() = 0;
    // Like fetch(), but waits up to `timeout` for something new.
    virtual Result<bool> wait_for_change(std::chrono::milliseconds timeout) = 0;

    // Changes the state atomically. `decide` looks at the state, without changing it, and returns updates. If the state
    // was out of date, the synchronizer fetches and calls `decide` again. Otherwise it stores the updates and applies
    // them. Returns false if `decide` returned no updates for the current state.
    virtual Result<bool> update(const std::function<std::vector<std::string>()>& decide) = 0;
    // Stores updates that do not depend on the state. The next fetch() applies them.
    virtual Result<void> update_unconditionally(const std::vector<std::string>& updates) = 0;

    // Stores a snapshot, at which new processes start, and deletes everything before the previous compaction.
    virtual Result<void> compact() = 0;
    // The size of the updates after the last snapshot. Compact when they outweigh a snapshot.
    virtual std::int64_t bytes_since_snapshot() const = 0;
    // Increases with every change. Two processes with the same revision have the same state.
    virtual std::int64_t revision() const = 0;
};

}  // namespace millrace
