// SPDX-License-Identifier: Apache-2.0
//
// Starts durable writes from an event loop's own thread, which saves the switches to a disk thread and back. It uses
// Linux's native asynchronous I/O, because Docker's default seccomp profile forbids io_uring.
// Even with RWF_NOWAIT, io_submit waits for a frozen file system, and on ext4 for the journal when it updates a file's
// modification time. So a Standby covers each call.
// Thread rule: the loop, except for is_on_loop(). Lifetime: as for a Standby. The destructor waits for running writes.
#pragma once

#include <linux/aio_abi.h>

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>

#include "common/base/bytes.h"
#include "common/base/unique_function.h"
#include "common/runtime/asio/standby.h"

namespace millrace {

class LoopWrites {
public:
    // Gets the number of bytes that are durable, or a negative errno. -EAGAIN: the write would have blocked.
    using Done = UniqueFunction<void(std::int64_t result)>;

    explicit LoopWrites(boost::asio::io_context& io) : io_{io}, standby_{std::in_place, io} {}
    ~LoopWrites() { close(); }
    void close();

    // Whether the calling thread runs the loop just now.
    bool is_on_loop() const;
    // Writes to a file with direct I/O. Unlike fdatasync, this does not make the file's earlier writes durable.
    void write_durably(int fd, std::uint64_t offset, ByteView bytes, Done done);

private:
    bool is_set_up();
    void submit(iocb request);
    void reap();

    boost::asio::io_context& io_;
    std::optional<Standby> standby_;
    std::optional<aio_context_t> context_;  // 0 if the system has refused one
    int completions_ = -1;                  // an eventfd
    std::uint64_t last_write_ = 0;
    std::map<std::uint64_t, Done> running_;
    std::chrono::steady_clock::time_point rests_until_;
};

}  // namespace millrace
