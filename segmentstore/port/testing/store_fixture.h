// SPDX-License-Identifier: Apache-2.0
//
// Helpers for tests of a whole store: a simple client, and its requests.
#pragma once

#include <chrono>
#include <cstring>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/runtime/runtime.h"
#include "common/transport/connection.h"
#include "common/transport/testing/peer.h"
#include "common/wire/messages.h"

namespace millrace::segmentstore {

using namespace std::chrono_literals;

inline WriterId test_writer(std::uint32_t n) {
    WriterId id;
    std::memcpy(id.bytes.data(), &n, sizeof n);
    return id;
}

// A simple client that sends one request and waits for its reply.
class TestClient {
public:
    static Task<std::unique_ptr<TestClient>> connect(Runtime runtime, Endpoint endpoint) {
        auto stream = co_await runtime.network.connect(endpoint, Deadline::after(runtime.clock, 10s));
        if (!stream) co_return nullptr;
        auto client = std::make_unique<TestClient>();
        // A store with a full disk may stop reading for minutes.
        client->connection = std::make_unique<transport::Connection>(
            runtime, std::move(stream).value(),
            transport::ConnectionOptions{.write_limit = std::chrono::nanoseconds{0}});
        const auto hello =
            co_await transport::testing::client_hello(*client->connection, Deadline::after(runtime.clock, 10s));
        if (!hello) {
            co_await client->connection->close();
            co_return nullptr;
        }
        co_return client;
    }

    template <class M>
    void send(const M& message) {
        ByteBuffer frame;
        wire::encode(message, frame);
        connection->send(std::move(frame));
    }
    // Returns nothing once the connection has closed.
    Task<std::optional<wire::Message>> receive() {
        while (next_ == frames_.size()) {
            auto frames = co_await connection->receive();
            if (!frames) co_return std::nullopt;
            frames_ = std::move(frames).value();
            next_ = 0;
        }
        auto message = wire::decode(frames_[next_++]);
        if (!message) co_return std::nullopt;
        co_return std::move(message).value();
    }
    template <class Reply, class M>
    Task<std::optional<Reply>> call(M message) {
        send(message);
        auto reply = co_await receive();
        if (!reply || !std::holds_alternative<Reply>(*reply)) co_return std::nullopt;
        co_return std::get<Reply>(std::move(*reply));
    }
    Task<void> close() { return connection->close(); }

    std::unique_ptr<transport::Connection> connection;

private:
    std::vector<wire::Frame> frames_;
    std::size_t next_ = 0;
};

inline std::string segment_of(std::uint32_t n) { return "scope/stream/" + std::to_string(n) + ".#epoch.0"; }

inline wire::AppendBlockEnd block(WriterId writer, std::int64_t number, std::int32_t count, std::string_view data) {
    return {writer, static_cast<std::int32_t>(data.size()), Bytes::copy_of(data), count, number, 7};
}

// Reads the segment up to its current length.
inline Task<std::string> read_all(TestClient& client, std::string segment) {
    const auto info = co_await client.call<wire::StreamSegmentInfo>(wire::GetStreamSegmentInfo{1, segment, ""});
    std::string all;
    while (info && static_cast<std::int64_t>(all.size()) < info->write_offset) {
        const auto offset = static_cast<std::int64_t>(all.size());
        const auto reply = co_await client.call<wire::SegmentRead>(wire::ReadSegment{segment, offset, 1 << 20, "", 1});
        if (!reply || reply->data.empty() || reply->offset != offset) break;
        all += as_text(reply->data.view());
    }
    co_return all;
}

}  // namespace millrace::segmentstore
