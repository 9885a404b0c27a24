// SPDX-License-Identifier: Apache-2.0
//
// Datagrams between nodes: the part of the fake network that can lose, duplicate and reorder. It shares hosts,
// partitions, clogs and delays with the byte streams (sim_network.h, conditions.h). MessageOptions adds faults per
// message.
//
//     auto socket = node.messages().open(700);           // of the process that lives now
//     (*socket)->send({"b", 700}, Bytes::copy_of("hello"));
//     auto message = co_await (*socket)->receive();      // kClosed after close() or the process' death
//
// A message arrives intact or not at all. It goes to the process that holds the address on arrival, so a message to a
// dead process may reach its successor, as on a real network.
//
// Faults that correct code must survive: messages lost, delivered twice (also long after), in
// another order, late; a partition in one direction; a receiver that is too slow (its queue is bounded,
// what does not fit is lost); silence instead of an answer. Not simulated: flipped bits.
// Thread rule: the world's thread.
#pragma once

#include <compare>
#include <cstdint>
#include <memory>
#include <string>

#include "common/base/bytes.h"
#include "common/base/result.h"
#include "common/runtime/task.h"

namespace millrace::sim {

// A *_one_in value of N means a probability of 1/N; 0 means never. Without faults every message arrives once, but
// latency can reorder them unless latency_min == latency_max.
struct MessageOptions {
    std::chrono::microseconds latency_min{10};
    std::chrono::microseconds latency_max{500};
    std::uint32_t drop_one_in = 0;
    // Duplicates a message. The copy arrives up to repeat_late_max later.
    std::uint32_t repeat_one_in = 0;
    std::chrono::milliseconds repeat_late_max{500};
    // Delays a message by up to reorder_late_max, so that later ones overtake it.
    std::uint32_t reorder_one_in = 0;
    std::chrono::milliseconds reorder_late_max{20};
    // Limit on a socket's unread messages. Further ones are dropped.
    std::size_t queue_max = 1024;
    // Limit on messages in flight. Further ones are dropped.
    std::size_t under_way_max = 100'000;
    // send() refuses longer messages.
    std::size_t message_bytes_max = 16 * 1024 * 1024;
};

struct MessageAddress {
    std::string host;  // a node's name; "localhost" and "127.0.0.1" are the sender's own node
    std::uint16_t port = 0;

    std::string to_string() const { return host + ":" + std::to_string(port); }
    friend auto operator<=>(const MessageAddress&, const MessageAddress&) = default;
};

struct Message {
    // The sender or, for a returned message, the intended recipient.
    MessageAddress peer;
    Bytes bytes;
    // The message bounced undelivered: the host is reachable, but no socket has that port. `bytes` holds the original
    // message. A bounce can itself be lost, so its absence proves nothing.
    bool returned = false;
};

class MessageSocket {
public:
    virtual ~MessageSocket() = default;  // closes the socket; no receive() may be outstanding

    // Never waits, and never reports whether the message arrived. Errors: kTooLarge, kClosed; both mean that nothing
    // was sent.
    virtual Result<void> send(MessageAddress to, Bytes message) = 0;
    // Returns the next message; only one call at a time. Fails with kClosed after close() or the death of the process.
    virtual Task<Result<Message>> receive() = 0;
    virtual MessageAddress local() const = 0;
    virtual void close() = 0;
};

// The message network as one process sees it. After die() its sockets are closed and send nothing.
class MessageSession {
public:
    virtual ~MessageSession() = default;
    // Port 0 picks a free port. Fails with kInUse if a live socket of this host has the port.
    virtual Result<std::unique_ptr<MessageSocket>> open(std::uint16_t port) = 0;
    virtual void die() = 0;
};

}  // namespace millrace::sim
