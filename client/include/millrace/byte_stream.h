// SPDX-License-Identifier: Apache-2.0
//
// Byte streams: a stream used like an append-only file, without events or keys. The stream needs exactly one segment
// and no scaling policy. Java's ByteStreamWriter and ByteStreamReader use the same format. Do not mix bytes and events
// in one stream.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <string_view>

#include "common/base/bytes.h"
#include "common/base/result.h"

namespace millrace {

// Offsets count from the first byte ever written; truncation does not change them.
struct ByteBounds {
    std::int64_t head = 0;  // the oldest remaining byte
    std::int64_t tail = 0;  // the end of the durable bytes
    bool operator==(const ByteBounds&) const = default;
};

// Appends bytes exactly once and in order, also across reconnects. Only one thread may use it at a time.
class ByteWriter {
public:
    // Flushes for a limited time, like ~EventWriter(). Only flush() returns the outcome.
    virtual ~ByteWriter() = default;

    // Copies the bytes and sends them in the background. Blocks while 4 MiB wait to be sent. A write is not atomic:
    // after a failure, the stream may end anywhere inside it. Errors, which a later call may report, and which are
    // permanent:
    //   kVersionMismatch  another writer has appended; a byte stream has one writer at a time
    //   kSealed, kNotFound, kUnavailable (see ClientOptions::retry_timeout)
    virtual Result<void> write(std::string_view bytes) = 0;
    // Waits until all bytes written before are durable.
    virtual Result<void> flush() = 0;
    // The offset that the next written byte gets.
    virtual std::int64_t offset() const = 0;

    // Flushes, then permanently deletes the bytes before `offset`. kInvalidArgument: beyond offset(), or negative.
    virtual Result<void> truncate(std::int64_t offset) = 0;
    // Flushes, then seals the stream, so that readers reach kEndOfStream.
    virtual Result<void> seal() = 0;

    // Sends no further bytes, and makes later writes fail with kClosed. The destructor then does not wait.
    virtual void abandon() = 0;
};

// Starts at the head and reads up to 2 MiB ahead. Only one thread may use it at a time.
class ByteReader {
public:
    virtual ~ByteReader() = default;

    enum class Outcome : std::uint8_t { kBytes, kTimedOut, kEndOfStream };
    struct Next {
        Outcome outcome = Outcome::kTimedOut;
        Bytes bytes{};  // set with kBytes: 1 .. `at_most`; they share a receive buffer, like Event::payload
    };
    // Returns the next bytes, waiting up to `timeout` for the first one. An error leaves offset() unchanged.
    // Errors:
    //   kTruncated           the bytes were truncated; seek() to bounds().head to continue
    //   kNotFound            the stream was deleted
    //   kFailedPrecondition  the server was restored from a backup that ends before offset()
    //   kInvalidArgument     `at_most` is 0
    virtual Result<Next> read(std::size_t at_most, std::chrono::milliseconds timeout) = 0;

    // The offset of the next byte that read() returns.
    virtual std::int64_t offset() const = 0;
    // kInvalidArgument: beyond the tail, or negative.
    virtual Result<void> seek(std::int64_t offset) = 0;
    // Fetches the current head and tail from the server.
    virtual Result<ByteBounds> bounds() = 0;
};

}  // namespace millrace
