// SPDX-License-Identifier: Apache-2.0
//
// Writes events to a stream. An acknowledged event is durable. Events are stored exactly once and in order per routing
// key, even across reconnects, restarts and scaling.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <string_view>

#include "common/base/result.h"
#include "millrace/callbacks.h"
#include "millrace/event_record.h"

namespace millrace {

// An event's payload is 0 .. kMaxEventBytes (1 GiB). Writers and readers hold a whole event in memory. While the writer
// uploads an event above 8 MiB, later events for the same segment wait.
inline constexpr std::size_t kMaxEventBytes = 1024 * 1024 * 1024;

struct WriterOptions {
    // Memory limit for unacknowledged events; write() blocks at this limit. Each event counts as its size plus 16
    // bytes. A callback adds 40 bytes; memory that the callback owns is not counted. One event may overshoot the limit.
    // 1 MiB .. 4 GiB.
    std::size_t memory_bytes = 64 * 1024 * 1024;
    // The writer notes this machine's wall clock, in milliseconds since 1970, at this interval (see note_time()), even
    // while it is idle. If the clock is set back, the noted time stops advancing. 100 ms .. 1 h, or 0 for never.
    std::chrono::milliseconds note_time_every{0};
    // The longest wait of a write, a flush or close(), which then fails with kTimedOut. 0 means no limit.
    std::chrono::milliseconds wait_timeout{0};
};

class EventWriter : public AwaitableObject {
public:
    // The writer calls this once per accepted event, on the client's thread, in order per routing key. It must not
    // block. It may call write() (which then never waits), but not write_and_wait(), flush() or close().
    // Errors: with fate kNotApplied, the event is certainly not in the stream; with kUnknown, it may be.
    //   kSealed       the stream was sealed before the event was stored
    //   kNotFound     the stream is gone
    //   kTruncated    the stream was truncated past the event before the writer learned whether it was stored
    //   kTooLarge     the stream became a topic before the event, which has over 8 MiB, was stored
    //   kUnavailable  the segment store or the controller stayed unreachable for the timeout in ClientOptions
    //   kClosed       the writer was abandoned, or its destructor ran out of time
    // or any other error that made the writer fail. After an error the writer accepts no more events: create a new one.
    using Acknowledged = std::function<void(const Result<void>&)>;

    // Flushes for up to ClientOptions::connect_timeout, and logs an error on stderr if events may be lost. Writers that
    // are destroyed one after another share that time. In a callback it returns at once, and the client's destructor
    // waits instead. Only close() returns the outcome.
    virtual ~EventWriter() = default;

    // Copies the event and queues it. Blocks while unacknowledged events fill memory_bytes, except when called from an
    // Acknowledged callback. Events with the same key are stored in the order of their write() calls.
    // A topic also stores the key and this machine's time, and takes at most 8 MiB with the key and 21 bytes.
    // Errors: kTooLarge (the writer goes on), kSealed (the stream), kClosed, or the error that made the writer fail.
    virtual Result<void> write(std::string_view routing_key, std::string_view payload,
                               Acknowledged acknowledged = {}) = 0;
    // Writes an event without a routing key to a segment chosen uniformly at random.
    virtual Result<void> write_unkeyed(std::string_view payload, Acknowledged acknowledged = {}) = 0;
    // Like write(), but never blocks. Returns false without accepting the event while memory_bytes is used up.
    virtual Result<bool> try_write(std::string_view routing_key, std::string_view payload,
                                   Acknowledged acknowledged = {}) = 0;
    // Writes the event and waits for its acknowledgement. This is slow; for many events, use write() and flush().
    virtual Result<void> write_and_wait(std::string_view routing_key, std::string_view payload) = 0;

    // Waits until all events written before are acknowledged, or the writer has failed.
    virtual Result<void> flush() = 0;
    // Non-blocking flush. Calls `flushed` once, on the client's thread, even if the writer is destroyed first.
    virtual void flush(std::function<void(const Result<void>&)> flushed) = 0;
    // Flushes, then rejects further writes.
    virtual Result<void> close() = 0;

    struct Stats {
        std::uint64_t acknowledged_events = 0;
        std::uint64_t outstanding_bytes = 0;
        std::uint64_t reconnects = 0;
        std::uint64_t failed_events = 0;
        std::uint64_t segments = 0;  // among which it divides the keys
    };
    virtual Stats stats() const = 0;

    // Declares that this writer has written all its events up to `time`. The controller combines the times of a
    // stream's writers into watermarks, so all writers must use the same unit. Flushes, then waits for the controller;
    // do not call it from a callback. Closing or destroying the writer removes it from the watermarks.
    // Watermarks wait for a writer's next time only for StreamConfig::writer_timeout (30 s by default), and then pass
    // its events. So note times more often than that; the same holds for WriterOptions::note_time_every.
    // Errors: those of flush(), and these, which do not make the writer fail:
    //   kInvalidArgument     `time` is before a time that this writer has noted
    //   kFailedPrecondition  WriterOptions::note_time_every is set
    //   kUnavailable         the controller stayed unreachable for the connect timeout
    //   kUnsupported         the controller does not offer watermarks
    virtual Result<void> note_time(std::int64_t time) = 0;

    // Like write(), for a whole record. A stream that is not a topic uses the key only for routing.
    // Errors: those of write(), and these, which do not make the writer fail:
    //   kFailedPrecondition  the record has headers, a timestamp or no value, and the stream is not a topic
    //   kInvalidArgument     the timestamp is below kNoEventTimestamp
    virtual Result<void> write_record(const EventRecord& record, Acknowledged acknowledged = {}) = 0;

    // Rejects further writes, and fails the unacknowledged events without waiting for the server. They may be stored
    // all the same. Their callbacks have run when this returns, unless a callback calls it. It also ends the waits of
    // all other threads in this writer.
    virtual void abandon() = 0;

    // Like flush() and close(), but they fail after `timeout` with kTimedOut and the fate kUnknown. The writer goes on
    // after flush_within(), and close_within() abandons it.
    virtual Result<void> flush_within(std::chrono::milliseconds timeout) = 0;
    virtual Result<void> close_within(std::chrono::milliseconds timeout) = 0;

    // Like try_write(), for a whole record. It does not ask whether the stream has become a topic meanwhile.
    virtual Result<bool> try_write_record(const EventRecord& record, Acknowledged acknowledged = {}) = 0;
    // Calls `ready` when try_write() has room or would fail.
    virtual void when_ready(Ready ready) = 0;
};

}  // namespace millrace
