// SPDX-License-Identifier: Apache-2.0
//
// Runs the same scenarios on real threads and sockets, with and without TLS, and in the simulator.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "common/loops/spreader.h"
#include "common/runtime/asio/asio_network.h"
#include "common/runtime/asio/asio_runtime.h"
#include "common/runtime/gate.h"
#include "common/tls/certificates.h"
#include "common/tls/move.h"
#include "common/tls/network.h"
#include "tests/sim/seeded_test.h"
#include "tests/sim/world.h"

namespace millrace::loops {
namespace {

using namespace std::chrono_literals;
using ::testing::ElementsAre;
using StreamPtr = std::unique_ptr<ByteStream>;

// Both ends of a connection. `server` came from the spreader.
struct Ends {
    StreamPtr client;
    StreamPtr server;
};

// A listening spreader with two far loops.
struct Port {
    Task<Ends> connect() {
        Ends ends;
        ends.client = (co_await clients.connect({host, listener->local().port}, Deadline::never())).value();
        ends.server = (co_await listener->accept()).value();
        co_return ends;
    }

    Runtime runtime;
    Network& clients;
    std::string host;
    Spreader& spreader;
    std::unique_ptr<Listener> listener = nullptr;
};
using Scenario = Task<void> (*)(Port&);

Task<void> play(Scenario scenario, Port port) {
    port.listener = (co_await port.spreader.listen({port.host, 0})).value();
    co_await scenario(port);
    port.listener->close();
    co_await port.spreader.close();
    EXPECT_THAT(port.spreader.connections(), ElementsAre(0, 0, 0));
}

ByteBuffer random_bytes(Random& random, std::size_t size) {
    ByteBuffer bytes(size + 8);
    for (std::size_t at = 0; at < size; at += 8) {
        const std::uint64_t word = random.next();
        std::memcpy(bytes.data() + at, &word, 8);
    }
    bytes.resize(size);
    return bytes;
}

// Sends the way a Connection does: try_write() first, and write() for the rest.
Task<Result<void>> send_bytes(ByteStream& stream, ByteView bytes) {
    bytes = bytes.subspan(stream.try_write({&bytes, 1}));
    if (bytes.empty()) co_return ok();
    co_return co_await stream.write({&bytes, 1});
}

Task<ByteBuffer> read_to_end(ByteStream& stream) {
    ByteBuffer all;
    for (ByteBuffer buffer(64 * 1024);;) {
        const std::size_t count = (co_await stream.read_some(buffer.mutable_view())).value();
        if (count == 0) co_return all;
        all.append(buffer.view().first(count));
    }
}

// Sends `bytes` in small and large portions, and then ends the direction.
Task<void> send_in_portions(ByteStream& stream, ByteView bytes, Random& random) {
    while (!bytes.empty()) {
        const std::size_t most = random.next() % 16 == 0 ? 4 * kHeldBytesMax : 2000;
        const std::size_t size = std::min<std::size_t>(bytes.size(), 1 + random.next() % most);
        EXPECT_TRUE(co_await send_bytes(stream, bytes.first(size)));
        bytes = bytes.subspan(size);
    }
    stream.end_writing();
}

Task<void> carries_bytes_both_ways(Port& port) {
    std::vector<Ends> all;
    for (int i = 0; i < 6; ++i) all.push_back(co_await port.connect());
    EXPECT_THAT(port.spreader.connections(), ElementsAre(1, 3, 2));
    Random& random = port.runtime.random;
    Gate gate;
    const auto carry = [&](ByteStream& from, ByteStream& to) {
        const Bytes bytes{random_bytes(random, 200'000)};
        gate.spawn(port.runtime.executor, [&from, &random, bytes] { return send_in_portions(from, bytes, random); });
        gate.spawn(port.runtime.executor,
                   [&to, bytes]() -> Task<void> { EXPECT_TRUE(Bytes{co_await read_to_end(to)} == bytes); });
    };
    for (const Ends& ends : all) {
        carry(*ends.client, *ends.server);
        carry(*ends.server, *ends.client);
    }
    co_await gate.close();
}

Task<void> delivers_a_last_reply_before_the_end(Port& port) {
    Ends ends = co_await port.connect();
    const ByteView reply = as_bytes("goodbye");
    EXPECT_TRUE(co_await send_bytes(*ends.server, reply));
    ends.server->end_writing();
    EXPECT_EQ(as_text((co_await read_to_end(*ends.client)).view()), "goodbye");
}

Task<void> holds_little_for_a_peer_that_does_not_read(Port& port) {
    Ends ends = co_await port.connect();
    const ByteBuffer portion = random_bytes(port.runtime.random, kHeldBytesMax / 4);
    const ByteView view = portion.view();
    // These few calls do not fill a batch, so the far loop sees none of them yet.
    std::size_t accepted = 0;
    while (const std::size_t count = ends.server->try_write({&view, 1})) accepted += count;
    EXPECT_EQ(accepted, kHeldBytesMax);
    ends.server->end_writing();
    EXPECT_EQ((co_await read_to_end(*ends.client)).size(), accepted);
}

Task<void> closing_ends_outstanding_calls(Port& port) {
    Ends ends = co_await port.connect();
    Gate gate;
    gate.spawn(port.runtime.executor, [&]() -> Task<void> {
        ByteBuffer buffer(100);
        EXPECT_TRUE((co_await ends.server->read_some(buffer.mutable_view())).error().is(ErrorCode::kClosed));
    });
    gate.spawn(port.runtime.executor, [&]() -> Task<void> {
        const ByteBuffer bytes = random_bytes(port.runtime.random, 256 * 1024);
        Result<void> sent = ok();
        while (sent) sent = co_await send_bytes(*ends.server, bytes.view());
        EXPECT_TRUE(sent.error().is(ErrorCode::kClosed));
    });
    ByteBuffer first(1);
    EXPECT_TRUE(co_await ends.client->read_some(first.mutable_view()));
    ends.server->close();
    co_await gate.close();
}

Task<void> small_writes_report_a_broken_connection(Port& port) {
    Ends ends = co_await port.connect();
    ends.client.reset();
    Result<void> sent = ok();
    while (sent) sent = co_await send_bytes(*ends.server, as_bytes("is anybody there?"));
    EXPECT_TRUE(sent.error().is(ErrorCode::kUnavailable)) << sent.error().to_string();
}

Task<void> drops_connections_at_any_moment(Port& port) {
    for (int i = 0; i < 30; ++i) {
        Ends ends = co_await port.connect();
        const ByteView bytes = as_bytes("unread");
        if (i % 2 == 0) (void)ends.server->try_write({&bytes, 1});
        if (i % 3 == 0) ends.server->end_writing();
        if (i % 5 == 0) ends.server->close();
    }
}

constexpr Scenario kScenarios[] = {
    carries_bytes_both_ways,        delivers_a_last_reply_before_the_end,    holds_little_for_a_peer_that_does_not_read,
    closing_ends_outstanding_calls, small_writes_report_a_broken_connection, drops_connections_at_any_moment};

// The parameter says whether the connections use TLS.
class LoopsOnThreads : public ::testing::TestWithParam<bool> {
protected:
    void run(Scenario scenario, std::size_t main_connections = 0) {
        AsioRuntime main;
        const Runtime plain = main.bundle();
        const auto servers = GetParam() ? with_tls(plain, {tls::Role::kServer, "node", {"127.0.0.1"}}) : nullptr;
        const auto clients = GetParam() ? with_tls(plain, {tls::Role::kClient, "ada"}) : nullptr;
        std::optional<Spreader> spreader;
        AsioRuntime first;
        AsioRuntime second;
        first.start_thread("first");
        second.start_thread("second");
        spreader.emplace(
            Runtime{plain.executor, plain.clock, plain.disk, servers ? *servers : plain.network, plain.random,
                    plain.blocking, plain.remote_disk},
            SpreaderOptions{
                {first.executor(), second.executor()}, main_connections, [](ByteStream& stream, const Executor& loop) {
                    return tls::move_stream(stream, loop, move_socket);
                }});
        main.run_main([&]() -> Task<int> {
            co_await play(scenario, {plain, clients ? *clients : plain.network, "127.0.0.1", *spreader});
            co_return 0;
        });
    }

private:
    std::unique_ptr<Network> with_tls(const Runtime& runtime, const tls::CertificateRequest& request) {
        const WallTime now = runtime.clock.wall_now();
        if (!authority_) authority_ = tls::make_authority("Test CA", now).value();
        const tls::KeyPair pair = tls::issue(*authority_, request, now).value();
        const tls::Pems pems{pair.certificate, pair.key, authority_->certificate};
        return tls::make_network(runtime, {.credentials = tls::Credentials::from_pems(pems, now).value()});
    }

    std::optional<tls::KeyPair> authority_;
};

TEST_P(LoopsOnThreads, KeepTheContractOfAStream) {
    for (const Scenario scenario : kScenarios) run(scenario);
}

TEST_P(LoopsOnThreads, FillTheMainLoopFirstAndThenTheEmptiest) {
    const Scenario scenario = [](Port& port) -> Task<void> {
        std::vector<Ends> all;
        for (int i = 0; i < 3; ++i) all.push_back(co_await port.connect());
        EXPECT_THAT(port.spreader.connections(), ElementsAre(3, 0, 0));
        for (int i = 0; i < 7; ++i) all.push_back(co_await port.connect());
        EXPECT_THAT(port.spreader.connections(), ElementsAre(3, 4, 3));
        all.front().server.reset();
        all.push_back(co_await port.connect());
        EXPECT_THAT(port.spreader.connections(), ElementsAre(3, 4, 3));
    };
    run(scenario, 3);
}

TEST_P(LoopsOnThreads, ShowThePeerAndItsCertificate) {
    run([](Port& port) -> Task<void> {
        std::vector<Ends> all;
        for (int i = 0; i < 3; ++i) all.push_back(co_await port.connect());
        for (const Ends& ends : all) {
            EXPECT_THAT(ends.server->peer(), ::testing::StartsWith("127.0.0.1:"));
            EXPECT_EQ(tls::peer_name(inner_stream(*ends.server)), GetParam() ? "ada" : "");
        }
    });
}

INSTANTIATE_TEST_SUITE_P(Tls, LoopsOnThreads, ::testing::Bool());

// The far loops are the executors of other simulated machines, because those can pause.
class SimulatedLoops : public sim::SeededTest {};

TEST_P(SimulatedLoops, KeepTheContractOfAStreamWhileLoopsStall) {
    for (const Scenario scenario : kScenarios) {
        sim::World world{seed()};
        world.enable_rare();
        world.network().options().send_buffer_bytes = 1000 + world.random().next() % 30'000;
        const Runtime runtime = world.add_node("server").runtime();
        sim::Node* const far[] = {&world.add_node("first"), &world.add_node("second")};
        Spreader spreader{
            runtime, {{far[0]->runtime().executor, far[1]->runtime().executor}, 0, [](ByteStream&, const Executor&) {
                          return true;
                      }}};
        bool done = false;
        world.spawn([&]() -> Task<void> {
            while (!done) {
                sim::Node& stalled = *far[world.random().next() % 2];
                stalled.pause();
                co_await sleep_for(world.clock(), std::chrono::microseconds{world.random().next() % 2000});
                stalled.resume();
            }
        });
        world.run([&] { return play(scenario, {runtime, runtime.network, "server", spreader}); }, 1min);
        done = true;
        world.run_for(1s);
    }
}

INSTANTIATE_TEST_SUITE_P(Seeds, SimulatedLoops, sim::seeds(4), sim::seed_name);

}  // namespace
}  // namespace millrace::loops
