// SPDX-License-Identifier: Apache-2.0
//
// Exact state for each routing key (docs/use/state.md). A handler gets each event with its key's state, changes that
// state, and may write output. State and output take effect exactly once, through splits, merges and failures. The
// handler itself may run again for an event, so it must have no other effect.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "common/base/result.h"
#include "millrace/callbacks.h"
#include "millrace/event_reader.h"
#include "millrace/table.h"

namespace millrace {

inline constexpr std::size_t kMaxStateBytes = 1'000'000;

// One key, during one call of the handler.
class KeyContext {
public:
    KeyContext(const std::string& name_in, std::optional<std::string>& state_in) : name{name_in}, state{state_in} {}

    const std::string& name;
    // Empty for a new key. Emptying it removes the key's row. At most kMaxStateBytes.
    std::optional<std::string>& state;

    // Writes an event to the stream StateOptions::outputs[output]. It becomes visible with the commit.
    virtual Result<void> write(std::size_t output, std::string_view routing_key, std::string_view payload) = 0;

protected:
    ~KeyContext() = default;
};

struct StateOptions {
    // Holds the committed state of each key, for one group. Others may read it, but must not write to it. The worker
    // creates it if necessary, with `key_bytes` (32 .. 256) for the longest key.
    TableName table{};
    std::vector<StreamName> outputs{};  // up to 64
    // Returns the routing key with which the event was written. A topic needs none, because its events have their keys.
    std::function<std::string(const Event&)> key{};
    // An error ends the worker, and the group repeats the events since its last commit.
    std::function<Result<void>(const Event&, KeyContext&)> handle{};
    int key_bytes = 64;
    // Bounds the cached states and the uncommitted output, apart from those of 1,000 events. 64 KiB or more.
    std::size_t memory_bytes = 64 * 1024 * 1024;
    // How often the worker commits. 10 ms .. 1 h.
    std::chrono::milliseconds commit_interval{1'000};
    // These two are those of GroupReaderOptions.
    std::string name{};
    std::chrono::milliseconds takeover_timeout{10'000};
};

// A member of a reader group that runs the handler. Only one thread may use it at a time.
class StateWorker : public AwaitableObject {
public:
    // Without close(), the group repeats the events since the last commit.
    virtual ~StateWorker() = default;

    enum class Outcome : std::uint8_t { kWorked, kTimedOut, kEndOfStream };
    // Waits up to `timeout` for events, and runs the handler for up to 1,000 of them on this thread. It also waits for
    // the table, and for a commit that is due. After a failure that can pass, it repeats the uncommitted events.
    // Errors: those of GroupReader::next() and of the handler; kInvalidArgument (a key is too long, or is not its
    // event's routing key), kTooLarge (a state), kFailedPrecondition (the group was reset, and the table was not).
    // Except for kTruncated, an error means that the worker has failed permanently.
    virtual Result<Outcome> process(std::chrono::milliseconds timeout) = 0;
    // Commits and leaves the group.
    virtual Result<void> close() = 0;

    // These three are like those of EventReader.
    virtual void when_ready(Ready ready) = 0;
    virtual void interrupt() = 0;
    virtual ReaderStats stats() const = 0;
};

}  // namespace millrace
