// SPDX-License-Identifier: Apache-2.0
//
// Tests the placement of connections, and on real threads the couriers and the streams that move to another loop.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <numeric>

#include "common/runtime/asio/asio_network.h"
#include "common/runtime/asio/asio_runtime.h"
#include "common/runtime/asio/loop_group.h"
#include "common/runtime/assert_on.h"
#include "common/runtime/courier.h"
#include "common/runtime/crossing.h"
#include "common/runtime/gate.h"
#include "common/tls/certificates.h"
#include "common/tls/move.h"
#include "common/tls/network.h"
#include "segmentstore/store/placement.h"

namespace millrace::loops {
namespace {

using ::testing::ElementsAre;

TEST(Placement, FillsTheMainLoopFirstAndThenTheEmptiest) {
    Placement placement{3, 2};
    std::vector<std::size_t> counts(3);
    const auto connect = [&](int connections) {
        for (int i = 0; i < connections; ++i) {
            const std::size_t loop = placement.choose();
            placement.add(loop);
            ++counts[loop];
        }
    };
    connect(2);
    EXPECT_THAT(counts, ElementsAre(2, 0, 0));
    connect(7);
    EXPECT_THAT(counts, ElementsAre(2, 4, 3));
    connect(491);
    EXPECT_THAT(counts, ElementsAre(100, 200, 200));
    placement.remove(2);
    EXPECT_EQ(placement.choose(), 2u);
    EXPECT_EQ(placement.total(), 499u);
}

TEST(Couriers, KeepTheOrderInBothDirections) {
    AsioRuntime main;
    AsioRuntime far;
    far.start_thread("far");
    Courier out{main.executor(), far.executor()};
    Courier back{far.executor(), main.executor()};
    std::vector<std::size_t> sent(50 * Courier::kBatchMax + 1);
    std::iota(sent.begin(), sent.end(), 0);
    std::vector<std::size_t> returned;
    main.run_main([&]() -> Task<int> {
        Signal arrived;
        for (const std::size_t number : sent) {
            out.send([&, number] {
                MR_ASSERT_ON(far.executor());
                back.send([&, number] {
                    returned.push_back(number);
                    arrived.notify_all();
                });
            });
            if (number % 100 == 0) co_await yield();
        }
        while (returned.size() < sent.size()) co_await arrived.wait();
        co_return 0;
    });
    far.stop();
    far.join();
    EXPECT_EQ(returned, sent);
}

Task<void> write_and_end(ByteStream& stream, ByteView bytes) {
    EXPECT_TRUE(co_await stream.write({&bytes, 1}));
    stream.end_writing();
}

Task<ByteBuffer> read_to_end(ByteStream& stream) {
    ByteBuffer all;
    for (ByteBuffer buffer(64 * 1024);;) {
        const std::size_t count = (co_await stream.read_some(buffer.mutable_view())).value();
        if (count == 0) co_return all;
        all.append(buffer.view().first(count));
    }
}

// The parameter says whether the connections use TLS.
class MovedStreams : public ::testing::TestWithParam<bool> {
protected:
    std::unique_ptr<Network> with_tls(const Runtime& runtime, const tls::CertificateRequest& request) {
        if (!GetParam()) return nullptr;
        const WallTime now = runtime.clock.wall_now();
        if (!authority_) authority_ = tls::make_authority("Test CA", now).value();
        const tls::KeyPair pair = tls::issue(*authority_, request, now).value();
        const tls::Pems pems{pair.certificate, pair.key, authority_->certificate};
        return tls::make_network(runtime, {.credentials = tls::Credentials::from_pems(pems, now).value()});
    }

private:
    std::optional<tls::KeyPair> authority_;
};

TEST_P(MovedStreams, CarryBytesOnTheirNewLoopAndKeepTheirPeer) {
    AsioRuntime main;
    const Runtime runtime = main.bundle();
    const auto secure_servers = with_tls(runtime, {tls::Role::kServer, "node", {"127.0.0.1"}});
    const auto secure_clients = with_tls(runtime, {tls::Role::kClient, "ada"});
    Network& servers = secure_servers ? *secure_servers : runtime.network;
    Network& clients = secure_clients ? *secure_clients : runtime.network;
    // The loop starts on the main thread, and may move to its own during the transfer.
    LoopGroup group{main.executor(), 0.05};
    const Runtime far = group.add();
    ByteBuffer bytes(1024 * 1024);
    runtime.random.fill(bytes.mutable_view());

    main.run_main([&]() -> Task<int> {
        const auto listener = (co_await servers.listen({"127.0.0.1", 0})).value();
        const auto client = (co_await clients.connect(listener->local(), Deadline::never())).value();
        std::unique_ptr<ByteStream> server = (co_await listener->accept()).value();
        EXPECT_TRUE(tls::move_stream(*server, far.executor, move_socket));
        Gate gate;
        gate.spawn(runtime.executor, [&]() -> Task<void> {
            co_await write_and_end(*client, bytes.view());
            EXPECT_TRUE(co_await read_to_end(*client) == bytes);
        });
        const std::string name = co_await on(far.executor, [server = std::move(server)]() -> Task<std::string> {
            EXPECT_THAT(server->peer(), ::testing::StartsWith("127.0.0.1:"));
            const ByteBuffer received = co_await read_to_end(*server);
            co_await write_and_end(*server, received.view());
            co_return tls::peer_name(*server);
        });
        EXPECT_EQ(name, GetParam() ? "ada" : "");
        co_await gate.close();
        listener->close();
        co_return 0;
    });
}

INSTANTIATE_TEST_SUITE_P(Tls, MovedStreams, ::testing::Bool());

}  // namespace
}  // namespace millrace::loops
