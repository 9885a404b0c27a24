// SPDX-License-Identifier: Apache-2.0
//
// A simulated server and client with certificates from one authority, for this room's tests.
#pragma once

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "common/sim/world.h"
#include "common/tls/certificates.h"
#include "common/tls/network.h"

namespace millrace::tls {

using namespace std::chrono_literals;
using ::testing::HasSubstr;
using StreamPtr = std::unique_ptr<ByteStream>;

// "ok", or the error's code and detail.
template <class T>
std::string verdict(const Result<T>& result) {
    return result ? "ok" : result.error().to_string();
}

inline Task<Result<void>> send_text(ByteStream& stream, std::string text) {
    const ByteView bytes = as_bytes(text);
    co_return co_await stream.write({&bytes, 1});
}

inline Task<Result<std::string>> read_to_end(ByteStream& stream) {
    std::string all;
    for (ByteBuffer buffer(4096);;) {
        MR_CO_TRY(const std::size_t count, co_await stream.read_some(buffer.mutable_view()));
        if (count == 0) co_return all;
        all += as_text(buffer.view().first(count));
    }
}

struct Site {
    explicit Site(std::uint64_t seed = 1) : world{seed} {}
    ~Site() {
        if (listener) listener->close();
        accepted.clear();
        world.run_for(1s);
    }

    WallTime now() { return world.clock().wall_now(); }
    KeyPair server_pair(std::chrono::hours life = 24h * 365) {
        return issue(authority, {Role::kServer, "node", {"server", "127.0.0.1"}, life}, now()).value();
    }
    KeyPair user_pair(std::string name) { return issue(authority, {Role::kClient, std::move(name)}, now()).value(); }
    // Trusts `authority`, and shows `pair` if it is not empty.
    Options showing(const KeyPair& pair = {}) {
        return {.credentials =
                    Credentials::from_pems({pair.certificate, pair.key, authority.certificate}, now()).value()};
    }

    // Listens at `address`, and collects what accept() returns in `accepted`.
    void serve(Options options) {
        const auto network = make_network(server.runtime(), std::move(options));
        listener = world.run([&] { return network->listen({"0.0.0.0", address.port}); }).value();
        world.spawn([this]() -> Task<void> {
            while (auto stream = co_await listener->accept()) accepted.push_back(std::move(*stream));
        });
    }
    // Connects, and lets the server finish its side.
    Result<StreamPtr> connect(Options options) {
        const auto network = make_network(client.runtime(), std::move(options));
        Result<StreamPtr> stream = world.run([&] { return network->connect(address, Deadline::never()); });
        world.run_for(100ms);
        return stream;
    }
    StreamPtr connect_plain(sim::Node& from) {
        return world.run([&] { return from.runtime().network.connect(address, Deadline::never()); }).value();
    }

    sim::World world;
    sim::Node& server = world.add_node("server");
    sim::Node& client = world.add_node("client");
    const Endpoint address{"server", 7000};
    const KeyPair authority = make_authority("Test CA", now()).value();
    std::unique_ptr<Listener> listener;
    std::vector<StreamPtr> accepted;
};

}  // namespace millrace::tls
