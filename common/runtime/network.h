// SPDX-License-Identifier: Apache-2.0
//
// The only interface to other processes: ordered, reliable byte streams that can break at any time.
// Thread rule: a stream, a listener and their calls belong to the executor they were made on.
#pragma once

#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/result.h"
#include "common/runtime/deadline.h"
#include "common/runtime/task.h"

namespace millrace {

struct Endpoint {
    std::string host;  // name or numeric address
    std::uint16_t port = 0;

    // "host:port"; IPv6 addresses in brackets.
    std::string to_string() const;
    // kInvalidArgument says what is wrong. Port 1..65535, or 0 where `allow_port_zero`.
    static Result<Endpoint> parse(std::string_view text, bool allow_port_zero = false);
    bool operator==(const Endpoint&) const = default;
};

class ByteStream {
public:
    virtual ~ByteStream() = default;  // closes the stream; no call may be outstanding

    // Returns at least one byte, or 0 at a clean end of the stream. Only one read may run at a time. Errors: kClosed
    // (this side closed the stream), kUnavailable (the peer or the network broke it).
    virtual Task<Result<std::size_t>> read_some(MutableByteView into) = 0;
    // Writes all pieces in order. Only one write may run at a time. The memory must stay valid until it completes.
    virtual Task<Result<void>> write(std::span<const ByteView> pieces) = 0;
    // Writes as much as possible without waiting and returns the byte count. Also returns 0 if the stream does not
    // support this or is broken; write() reports the error. REQUIRES: no write is outstanding.
    virtual std::size_t try_write(std::span<const ByteView> /*pieces*/) { return 0; }
    // Half-closes the stream: the peer reads the remaining data, then the end of the stream. Reading still works. Does
    // nothing if the stream cannot half-close. REQUIRES: no write is outstanding.
    virtual void end_writing() {}
    // Outstanding and later calls fail with kClosed. Bytes already written may still arrive, but a TCP reset can
    // discard them if data from the peer was left unread; see end_writing().
    virtual void close() = 0;

    // Declares that the owner closes the connection once the peer has read nothing for `limit`. Any lower-level timeout
    // then waits longer than that. Does nothing if the stream has no such timeout.
    virtual void allow_stall(std::chrono::nanoseconds /*limit*/) {}
    // Whether the peer has closed or half-closed the stream, even if bytes are left to read. Always false if only a
    // read can tell.
    virtual bool has_peer_ended() const { return false; }
    // Releases the connection as a non-blocking file descriptor, for libraries that do their own I/O. The caller must
    // close it. Returns nothing if the connection has no descriptor, as in the simulation. REQUIRES: no call is
    // outstanding, and none follows.
    virtual std::optional<int> release() { return std::nullopt; }

    // For log lines: the other side's address.
    virtual std::string peer() const = 0;
};

class Listener {
public:
    virtual ~Listener() = default;

    // kClosed after close(). Other errors (too many open files) concern one connection: accept again.
    virtual Task<Result<std::unique_ptr<ByteStream>>> accept() = 0;
    // The listening address, with the port actually bound if the caller asked for port 0.
    virtual Endpoint local() const = 0;
    virtual void close() = 0;
};

class Network {
public:
    virtual ~Network() = default;

    // Returns at least one numeric address, in the order to try them. A numeric address resolves to itself.
    // kUnavailable names the host and the reason.
    virtual Task<Result<std::vector<std::string>>> resolve(std::string host, Deadline deadline) = 0;
    // Resolves and connects; TCP_NODELAY is set. kUnavailable names the endpoint and the reason.
    virtual Task<Result<std::unique_ptr<ByteStream>>> connect(Endpoint endpoint, Deadline deadline) = 0;
    // "0.0.0.0" means all IPv4 addresses of the machine, and "::" all addresses of both families. Errors: kInUse (the
    // port is taken), kInvalidArgument (the address is not local).
    virtual Task<Result<std::unique_ptr<Listener>>> listen(Endpoint endpoint) = 0;
};

}  // namespace millrace
