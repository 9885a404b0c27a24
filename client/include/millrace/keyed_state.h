// SPDX-License-Identifier: Apache-2.0
//
// Exact state for each key (docs/use/state.md and timers.md). A handler gets each event with its key's state and timer,
// changes them, and may write output. All three take effect exactly once, through splits, merges and failures. The
// handler itself may run again for an event, so it must have no other effect.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "common/base/result.h"
#include "millrace/callbacks.h"
#include "millrace/event_reader.h"
#include "millrace/table.h"

namespace millrace {

inline constexpr std::size_t kMaxStateBytes = 1'000'000;
// The most parts into which the workers of a group divide the keys. Further workers stand by.
inline constexpr std::size_t kMaxKeyRanges = 256;

using EventTime = std::chrono::sys_time<std::chrono::milliseconds>;

// One key, during one call of `handle` or `on_timer`.
class KeyContext {
public:
    KeyContext(const std::string& name_in, std::optional<std::string>& state_in, std::size_t stored_key_bytes = 0)
        : name{name_in}, state{state_in}, stored_key_bytes_{stored_key_bytes} {}

    const std::string& name;
    // Empty for a new key. Emptying it removes the key's row. A state that is too large ends the worker.
    std::optional<std::string>& state;
    // The time of the event, or that for which the timer was set.
    EventTime now{};
    // When `on_timer` is to run for this key. That function finds it empty, and may set it to a later time than `now`.
    std::optional<EventTime> timer{};

    // Sets `state`, or returns kTooLarge and changes nothing.
    Result<void> set_state(std::string value) {
        MR_TRY_VOID(check_state_size(value.size()));
        state = std::move(value);
        return ok();
    }
    // A state has up to kMaxStateBytes. A key that cannot name its row is stored with the state, and counts too.
    Result<void> check_state_size(std::size_t bytes) const {
        if (stored_key_bytes_ + bytes <= kMaxStateBytes) return ok();
        return Error{ErrorCode::kTooLarge, "a state has " + std::to_string(stored_key_bytes_ + bytes) +
                                               (stored_key_bytes_ > 0 ? " bytes with its key" : " bytes") +
                                               "; the most is 1,000,000"};
    }

    // Writes an event to the stream StateOptions::outputs[output]. It becomes visible with the commit.
    // kTooLarge: that stream does not take the event; nothing is written, and the handler may go on.
    Result<void> write(std::size_t output, std::string_view routing_key, std::string_view payload) {
        return write_record(output, {routing_key, payload});
    }
    // The same for a whole record. Headers, a timestamp or a null value need a topic, and otherwise end the worker.
    virtual Result<void> write_record(std::size_t output, const EventRecord& record) = 0;

protected:
    ~KeyContext() = default;

private:
    std::size_t stored_key_bytes_;
};

struct StateOptions {
    // Holds the committed state of each key, for one group. Others can only read it. It is created if necessary, with
    // row names of `key_bytes` (32 .. 256); a longer key is stored under a hash. Without a table, there are no states.
    TableName table{};
    std::vector<StreamName> outputs{};  // up to 64
    // Returns any bytes, but always the same for one event. Events that were written with one routing key stay in
    // order. By default it is the key of a topic's record, or the empty one if the record has none. A plain stream
    // needs this.
    std::function<std::string(const Event&)> key{};
    // Returns the event's time, if it has one; by default that is the timestamp of a topic's record. With several
    // inputs or with `on_timer`, events come in the order of their times. A time before 1971, or more than an hour
    // ahead of the clock, counts as none.
    std::function<std::optional<EventTime>(const Event&)> time{};
    // An error ends the worker, and the group repeats the events since its last commit.
    std::function<Result<void>(const Event&, KeyContext&)> handle{};
    // Runs for a key whose timer is due: before its first event that is not earlier, or else once all inputs are read
    // up to that time. Its errors are like those of `handle`. It needs a table.
    std::function<Result<void>(KeyContext&)> on_timer{};
    // Removes the state of a key that has no timer, once neither function has run for it for this long. Up to 100
    // years; 0 means never.
    std::chrono::milliseconds expire_after{};
    int key_bytes = 64;
    // Bounds the cached states and the uncommitted output. A commit frees memory once they exceed it. 64 KiB or more.
    std::size_t memory_bytes = 64 * 1024 * 1024;
    // How often the worker commits. 10 ms .. 1 h.
    std::chrono::milliseconds commit_interval{1'000};
    // For descriptions and logs; random by default.
    std::string name{};
    // If this process dies or loses the server, the others take over its keys within this time. 1 s .. 1 h.
    std::chrono::milliseconds takeover_timeout{10'000};
};

// Runs the handler for the keys that its group has given it. Only one thread may use it at a time.
class StateWorker : public AwaitableObject {
public:
    // Without close(), the group repeats the events since the last commit.
    virtual ~StateWorker() = default;

    enum class Outcome : std::uint8_t { kWorked, kTimedOut, kEndOfStream };
    // Waits up to `timeout` for events or timers, and runs their functions on this thread: for about 1,000 at most, and
    // only until 10 ms have passed or interrupt() is called. It also waits for the table, and for a commit that is due.
    // After a failure that can pass, it repeats what is uncommitted.
    // kEndOfStream: all inputs have ended, and the timers that were due by then have fired. Later ones stay stored.
    // Errors: those of GroupReader::next() and of the handler; kTooLarge (a state), kFailedPrecondition (the server was
    // restored). An error about an event ends with the command that skips it.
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
