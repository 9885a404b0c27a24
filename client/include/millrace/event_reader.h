// SPDX-License-Identifier: Apache-2.0
//
// Reads all segments of a stream as one sequence. Events with the same key arrive in the order they were written: the
// reader starts a segment only after it has finished all of that segment's predecessors.
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/result.h"
#include "common/model/segment_name.h"
#include "millrace/callbacks.h"
#include "millrace/event_record.h"

namespace millrace {

// A place in a stream: the next byte to read in each listed segment. Earlier segments count as read, later ones as
// unread. An empty map is not a position.
//
// A position stays valid for the life of the stream, across scaling and truncation. Every call that takes one refuses
// it with kInvalidArgument if it omits some keys. It refuses it with kFailedPrecondition if it comes from another
// server, or lies behind events that a restore, a recovery or a failover has lost.
//
// A position without a history is refused only if it names a segment that the stream never had, lies beyond a segment's
// end, or lies inside an event. More than 64 KiB into a segment, a payload that looks like events can hide the latter.
struct Position {
    StreamName stream;
    std::map<SegmentId, std::int64_t> offsets;
    // The stream's history when the position was taken, or 0. A stream begins a new one whenever it may lose events.
    std::uint32_t history = 0;
    // Only in a topic: each partition's first offset when the reader began at the head or at a time. The reader has not
    // missed the records below, so it passes them without kTruncated.
    std::vector<std::int64_t> partition_starts{};

    // One line of printable ASCII: "scope/stream:<epoch>.<number>@<offset>,...~<history and check>".
    std::string to_string() const;
    // kInvalidArgument: the text is malformed; the detail explains how.
    static Result<Position> parse(std::string_view text);
    // Compares only the places.
    bool operator==(const Position& other) const { return stream == other.stream && offsets == other.offsets; }
};

struct ReaderOptions {
    // Where to start: kHead, kTail, or `position` if it is set. If the position belongs to a deleted stream of the same
    // name, the first next() returns kTruncated and reading starts at the head.
    enum class From : std::uint8_t { kHead, kTail } from = From::kHead;
    std::optional<Position> position{};
    // Where to stop: next() returns kEndOfStream once it has returned every event before this position.
    std::optional<Position> until{};
    // Size of the read-ahead buffer for all segments together. 1 MiB .. 1 GiB.
    std::size_t memory_bytes = 16 * 1024 * 1024;
};

struct Event {
    // Shares a receive buffer of up to a few MiB with neighbouring events. Copy a payload that you keep for long.
    Bytes payload;
    SegmentId segment;
    std::int64_t offset = 0;  // where the event, including its framing, starts in the segment

    // Only the events of a topic have the following fields. Those that the stream stored before it became one lack
    // them, and so do events that are too large for an EventRecord.
    std::optional<std::string> key{};
    std::vector<EventHeader> headers{};
    // Milliseconds since 1970, or kNoEventTimestamp. If the writer knew no records, it is the server's time.
    std::optional<std::int64_t> timestamp_ms{};
    bool is_null = false;  // the record has no value, and `payload` is empty

    // Only while a function of a worker gets the event (keyed_state.h): the stream that it comes from.
    const StreamName* stream = nullptr;
};

struct ReaderStats {
    std::uint64_t segments = 0;        // that it is reading
    std::uint64_t buffered_bytes = 0;  // fetched, and not yet returned
    std::uint64_t retries = 0;         // of failed reads
};

// The calls that an EventReader and a GroupReader share.
class ReaderBase : public AwaitableObject {
public:
    virtual ~ReaderBase() = default;

    // Calls `ready` when next() with a timeout of 0 may return more than kTimedOut.
    virtual void when_ready(Ready ready) = 0;
    // Any thread. Makes the present wait of next(), or else the following one, end at once with kTimedOut.
    virtual void interrupt() = 0;
    // Any thread.
    virtual ReaderStats stats() const = 0;
    // Any thread. Asks the servers for the bytes after the returned events, including 8 for each event. A group's
    // reader counts only the segments that it holds.
    virtual Result<std::int64_t> lag() = 0;
};

class EventReader : public ReaderBase {
public:
    enum class Outcome : std::uint8_t { kEvent, kTimedOut, kEndOfStream };
    struct Next {
        Outcome outcome = Outcome::kTimedOut;
        Event event;
    };
    // Returns the next event, waiting up to `timeout` for one. kEndOfStream means that the reader has reached `until`
    // or the end of a sealed stream. Only one thread may call this at a time.
    // Errors:
    //   kTruncated           the events at the position were truncated, or deleted with an earlier stream of this
    //                        name; the next call continues at the oldest remaining event
    //   kNotFound            the stream was deleted
    //   kFailedPrecondition  the server was restored from a backup that ends before the reader's position
    // Any other error means that the reader has failed permanently.
    virtual Result<Next> next(std::chrono::milliseconds timeout) = 0;

    // The position after the last event that next() returned. A reader started there continues with the next event.
    virtual Position position() const = 0;
};

}  // namespace millrace
