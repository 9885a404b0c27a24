// SPDX-License-Identifier: Apache-2.0
//
// Starts writes from an event loop's own thread, which saves the switches to a disk thread and back. Only a server's
// loops have this (server_loop.h).
// Thread rule: the loop, except for is_on_loop(). Lifetime: as for a Standby.
#pragma once

#include <cstdint>

#include "common/base/bytes.h"
#include "common/base/unique_function.h"

namespace millrace {

class LoopWrites {
public:
    // Gets the number of bytes that were written, or a negative errno. -EAGAIN: the write has not started.
    using Done = UniqueFunction<void(std::int64_t result)>;

    virtual ~LoopWrites() = default;
    // Waits for running writes, and drops their callbacks. The destructor does so too.
    virtual void close() = 0;

    // Whether the calling thread runs the loop just now.
    virtual bool is_on_loop() const = 0;
    // Writes to a file with direct I/O. The bytes are durable afterwards only if the descriptor has O_DSYNC.
    virtual void write(int fd, std::uint64_t offset, ByteView bytes, Done done) = 0;
};

}  // namespace millrace
