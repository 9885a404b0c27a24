// SPDX-License-Identifier: Apache-2.0
//
// The sockets that carry gRPC over our own TLS. Thread rule: as ByteStream. The executor must be a real machine's.
#pragma once

#include <chrono>
#include <memory>
#include <string>

#include "common/runtime/runtime.h"

namespace millrace::rpc {

// Two connected sockets inside this process. Nothing else can connect to either.
struct SocketPair {
    std::unique_ptr<ByteStream> ours;
    int theirs = -1;   // non-blocking; give it to gRPC, which closes it
    std::string name;  // what gRPC reports as the peer of `theirs`; random, so it never repeats
};
Result<SocketPair> make_socket_pair(const Executor& executor);

// Waits up to `limit` for bytes on a socket, copies them without consuming them, and returns their number.
Task<std::size_t> peek_socket(Runtime runtime, int fd, MutableByteView into, std::chrono::milliseconds limit);

// Wraps `runtime.network` so that its connections behave like those that gRPC opens itself: connect() gives up on an
// address after two seconds, and a connection breaks once sent data stays unacknowledged for `unanswered_max`.
std::unique_ptr<Network> make_impatient_network(Runtime runtime, std::chrono::milliseconds unanswered_max);

}  // namespace millrace::rpc
