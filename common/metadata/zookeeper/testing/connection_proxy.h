// SPDX-License-Identifier: Apache-2.0
//
// A proxy that injects network faults between one ZooKeeper client and its servers.
// Thread rule: the executor of the runtime. close() must have completed before destruction.
#pragma once

#include <array>
#include <chrono>
#include <cstdint>
#include <list>
#include <memory>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "common/base/check.h"
#include "common/metadata/metadata_store.h"
#include "common/runtime/gate.h"
#include "common/runtime/runtime.h"

namespace millrace::metadata {

class ConnectionProxy {
public:
    // A *_one_in value of N means a probability of 1/N for each forwarded piece; 0 means never.
    struct Trouble {
        std::uint32_t cut_one_in = 0;
        std::uint32_t delay_one_in = 0;
        std::chrono::microseconds delay_max{3'000};
    };

    // Each connection goes to a random server.
    ConnectionProxy(Runtime runtime, std::vector<Endpoint> servers) : runtime_{runtime}, servers_{std::move(servers)} {}

    Task<void> open() {
        Result<std::unique_ptr<Listener>> listener = co_await runtime_.network.listen({"127.0.0.1", 0});
        MR_CHECK(listener.ok());
        listener_ = std::move(*listener);
        gate_.spawn(runtime_.executor, [this]() -> Task<void> { return accept(); });
    }
    Task<void> close() {
        listener_->close();
        cut();
        co_await gate_.close();
    }
    Endpoint local() const { return listener_->local(); }

    // Ends the connection; the client may connect again.
    void cut() {
        for (const auto& pair : pairs_) pair->end();
        pairs_.clear();
    }
    // While set, the proxy closes new connections immediately.
    void refuse(bool refuse) { refuse_ = refuse; }
    // These drop all bytes in one direction, but keep the connection open.
    void lose_requests(bool lose) { lose_requests_ = lose; }
    void lose_replies(bool lose) { lose_replies_ = lose; }
    Trouble& trouble() { return trouble_; }

    // Ends the session at the server as if it had expired. Its owner finds out when it reconnects.
    Task<void> end_session() {
        MR_CHECK(!password_.empty());
        // Refuse connections meanwhile, or a reconnecting client would revive the session.
        const bool refused = std::exchange(refuse_, true);
        Result<std::unique_ptr<ByteStream>> stream =
            co_await runtime_.network.connect(one_server(), Deadline::after(runtime_.clock, std::chrono::seconds{10}));
        MR_CHECK(stream.ok());
        // ConnectRequest: version, last transaction seen, timeout, session, password, read-only.
        std::string request = number(45, 4) + number(0, 4) + number(0, 8) + number(10'000, 4) + number(session_, 8) +
                              number(password_.size(), 4) + password_ + number(0, 1);
        co_await exchange(**stream, std::move(request));
        co_await exchange(**stream, number(8, 4) + number(1, 4) + number(static_cast<std::uint32_t>(-11), 4));
        refuse_ = refused;
    }

private:
    struct Pair {
        std::unique_ptr<ByteStream> client;
        std::unique_ptr<ByteStream> server;
        void end() {
            client->close();
            server->close();
        }
    };

    static std::string number(std::uint64_t value, int bytes) {
        std::string text;
        for (int i = bytes - 1; i >= 0; --i) text.push_back(static_cast<char>(value >> (8 * i)));
        return text;
    }
    static Task<void> exchange(ByteStream& stream, std::string request) {
        const std::vector<ByteView> pieces{std::as_bytes(std::span{request})};
        const Result<void> written = co_await stream.write(pieces);
        std::array<std::byte, 256> reply{};
        // The server closes the connection if the session has already ended.
        if (written) std::ignore = co_await stream.read_some(reply);
    }

    Task<void> accept() {
        for (;;) {
            Result<std::unique_ptr<ByteStream>> client = co_await listener_->accept();
            if (!client) co_return;
            if (refuse_) continue;
            Result<std::unique_ptr<ByteStream>> server = co_await runtime_.network.connect(
                one_server(), Deadline::after(runtime_.clock, std::chrono::seconds{10}));
            if (!server || refuse_ || gate_.closed()) continue;
            const auto pair = std::make_shared<Pair>(Pair{std::move(*client), std::move(*server)});
            pairs_.push_back(pair);
            gate_.spawn(runtime_.executor, [this, pair]() -> Task<void> { return pass(pair, true); });
            gate_.spawn(runtime_.executor, [this, pair]() -> Task<void> { return pass(pair, false); });
        }
    }

    Task<void> pass(std::shared_ptr<Pair> pair, bool up) {
        ByteStream& from = up ? *pair->client : *pair->server;
        ByteStream& to = up ? *pair->server : *pair->client;
        std::vector<std::byte> buffer(64 * 1024);
        bool first = true;
        for (;;) {
            const Result<std::size_t> got = co_await from.read_some(buffer);
            if (!got || *got == 0) break;
            if (std::exchange(first, false) && !up) note_session({buffer.data(), *got});
            if (strikes(trouble_.delay_one_in)) co_await sleep_for(runtime_.clock, a_while());
            // Cut either before forwarding the bytes, or just after, which may lose the reply.
            const bool cuts = strikes(trouble_.cut_one_in);
            if (cuts && runtime_.random.one_in(2)) break;
            if (up ? lose_requests_ : lose_replies_) continue;
            const std::vector<ByteView> pieces{ByteView{buffer.data(), *got}};
            const Result<void> written = co_await to.write(pieces);
            if (!written) break;
            if (!cuts) continue;
            co_await sleep_for(runtime_.clock, a_while());
            break;
        }
        pair->end();
        pairs_.remove(pair);
    }

    // ConnectResponse: length, version, timeout, session, password.
    void note_session(ByteView reply) {
        if (reply.size() < 40) return;
        session_ = 0;
        for (std::size_t i = 12; i < 20; ++i) session_ = (session_ << 8) | std::to_integer<std::uint64_t>(reply[i]);
        password_.assign(reinterpret_cast<const char*>(reply.data()) + 24, 16);
    }
    const Endpoint& one_server() { return servers_[runtime_.random.between(0, servers_.size())]; }
    bool strikes(std::uint32_t one_in) { return one_in != 0 && runtime_.random.one_in(one_in); }
    std::chrono::microseconds a_while() {
        return std::chrono::microseconds{
            runtime_.random.between(0, static_cast<std::uint64_t>(trouble_.delay_max.count()))};
    }

    const Runtime runtime_;
    const std::vector<Endpoint> servers_;
    std::unique_ptr<Listener> listener_;
    std::list<std::shared_ptr<Pair>> pairs_;
    Trouble trouble_;
    bool refuse_ = false;
    bool lose_requests_ = false;
    bool lose_replies_ = false;
    std::uint64_t session_ = 0;
    std::string password_;
    Gate gate_;
};

}  // namespace millrace::metadata
