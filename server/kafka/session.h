// SPDX-License-Identifier: Apache-2.0
//
// Serves one connection of the Kafka port. It begins the requests in order, and sends their replies in that order.
// Thread rule: its event loop.
#pragma once

#include <chrono>
#include <cstddef>
#include <deque>
#include <memory>
#include <string>

#include "server/kafka/dispatch.h"
#include "server/kafka/exchange.h"

namespace millrace::kafka::port {

class Session final : public segmentstore::ShardSession, segmentstore::ReplyRoom {
public:
    // No Produce begins while so many exchanges, or so many requests in them, wait for a sync. Idempotent producers
    // send at most five.
    static constexpr std::size_t kInFlightMax = 64;
    static constexpr std::size_t kRequestsInFlightMax = 512;
    // How long a session that ends waits for its last replies, and then for the peer to read them.
    static constexpr std::chrono::seconds kDrainLimit{2};

    Session(PortLoop& home, std::unique_ptr<ByteStream> stream, std::string listener = {});
    ~Session() override;

    Task<void> run() override;
    void stop_intake() override;
    void end_after_drain() override;

private:
    Task<Result<void>> serve_frames();
    Task<Result<void>> begin(Bytes frame);
    Task<void> answer(Exchange& exchange, const Service& service, Bytes body, std::size_t bytes_ahead);
    bool is_full() const;
    bool takes_another_produce() const;
    Task<void> wait_for_turn(const Exchange& exchange);
    void send_ready_replies();
    void report(const Error& error);

    bool replies_have_room() const override { return connection_.has_drained(send_queue_bytes_); }
    Task<Result<void>> room_for_replies() override { return connection_.drained(send_queue_bytes_); }

    PortLoop& home_;
    Loop& loop_ = home_.loop;
    const std::string listener_;
    const std::size_t send_queue_bytes_ = loop_.shard.commons().options.send_queue_bytes;
    const MonotonicTime opened_ = loop_.runtime.clock.now();
    transport::Connection connection_;
    Gate gate_;
    Login login_{home_, connection_};
    segmentstore::ConnectionLimits limits_{loop_.shard.pressure(), [] {}, *this, gate_};
    RefusedBatches refused_;
    Backlog backlog_{connection_};
    std::size_t bytes_ahead_ = 0;  // of the Produce requests that wait for the turn
    Misdirections misdirections_;
    FetchConnection fetches_;
    ShareConnection shares_;
    std::deque<Bytes> unread_;
    std::deque<Exchange> exchanges_;  // whose replies are not queued yet, oldest first
    bool is_stopped_ = false;
    bool is_ending_ = false;
    bool is_mute_ = false;  // a request has ended the connection, so no later reply may follow
    Signal changed_;        // an exchange has ended or given up its turn, or the session has stopped
};

}  // namespace millrace::kafka::port
