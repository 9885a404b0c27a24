// SPDX-License-Identifier: Apache-2.0
//
// Tests how a channel finds its server, and finds it again after the route fails. Uses loopback sockets and fake names.
#include "common/rpc/grpc/route.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>

#include "common/runtime/asio/asio_runtime.h"
#include "common/runtime/asio/testing/block_on.h"
#include "common/runtime/gate.h"

namespace millrace::rpc {
namespace {

using namespace std::chrono_literals;
using ::testing::HasSubstr;

TEST(RouteTarget, HasAllAddressesInOneFamily) {
    EXPECT_EQ(target_of({"::1", "127.0.0.1"}, 9090), "ipv6:[::1]:9090,[::ffff:127.0.0.1]:9090");
    EXPECT_EQ(target_of({"fe80::1%eth0"}, 1), "ipv6:[fe80::1%25eth0]:1");
}

// The real network, with host names that the test defines.
class NamedNetwork final : public Network {
public:
    explicit NamedNetwork(Network& inner) : inner_{inner} {}

    std::map<std::string, std::vector<std::string>> names;

    Task<Result<std::vector<std::string>>> resolve(std::string host, Deadline deadline) override {
        if (const auto found = names.find(host); found != names.end()) co_return found->second;
        co_return co_await inner_.resolve(host, deadline);
    }
    Task<Result<std::unique_ptr<ByteStream>>> connect(Endpoint endpoint, Deadline deadline) override {
        return inner_.connect(std::move(endpoint), deadline);
    }
    Task<Result<std::unique_ptr<Listener>>> listen(Endpoint endpoint) override {
        return inner_.listen(std::move(endpoint));
    }

private:
    Network& inner_;
};

// Forwards connections to a server. Like a firewall, it can forget existing connections: both ends can keep sending,
// but nothing arrives.
class Firewall {
public:
    Firewall(Runtime runtime, Endpoint server) : runtime_{runtime}, server_{std::move(server)} {}

    Task<Endpoint> start() {
        listener_ = (co_await runtime_.network.listen({"127.0.0.1", 0})).value();
        gate_.spawn(runtime_.executor, [this]() -> Task<void> {
            for (;;) {
                auto client = co_await listener_->accept();
                if (!client) co_return;
                auto server = co_await runtime_.network.connect(server_, Deadline::never());
                MR_CHECK(server.ok());
                auto both = std::make_shared<Connection>(std::move(*client), std::move(*server));
                connections_.push_back(both);
                pump(both, *both->client, *both->server);
                pump(both, *both->server, *both->client);
            }
        });
        co_return listener_->local();
    }
    void forget_connections() {
        for (const auto& connection : connections_) connection->forgotten = true;
    }
    Task<void> until_clients_left() {
        while (clients_left_ < connections_.size()) co_await changed_.wait();
    }
    Task<void> close() {
        listener_->close();
        for (const auto& connection : connections_) {
            connection->client->close();
            connection->server->close();
        }
        co_await gate_.close();
    }
    const std::string& seen() const { return seen_; }  // all bytes, in both directions

private:
    struct Connection {
        Connection(std::unique_ptr<ByteStream> from, std::unique_ptr<ByteStream> to)
            : client{std::move(from)}, server{std::move(to)} {}
        std::unique_ptr<ByteStream> client;
        std::unique_ptr<ByteStream> server;
        bool forgotten = false;
    };

    void pump(std::shared_ptr<Connection> connection, ByteStream& from, ByteStream& to) {
        gate_.spawn(runtime_.executor, [this, connection, &from, &to]() -> Task<void> {
            ByteBuffer buffer(64 * 1024);
            for (;;) {
                const auto count = co_await from.read_some(buffer.mutable_view());
                if (!count || *count == 0) break;
                const ByteView bytes = buffer.view().first(*count);
                seen_ += as_text(bytes);
                if (!connection->forgotten) (void)co_await to.write({&bytes, 1});
            }
            if (!connection->forgotten) to.close();
            if (&from == connection->client.get()) ++clients_left_;
            changed_.notify_all();
        });
    }

    Runtime runtime_;
    const Endpoint server_;
    std::unique_ptr<Listener> listener_;
    std::vector<std::shared_ptr<Connection>> connections_;
    std::size_t clients_left_ = 0;
    std::string seen_;
    Signal changed_;
    Gate gate_;
};

class GrpcRoute : public ::testing::Test {
protected:
    ~GrpcRoute() override {
        run([this]() -> Task<bool> {
            for (auto& channel : channels_) co_await channel->close();
            if (firewall_) co_await firewall_->close();
            for (auto& server : servers_) co_await server->close(Deadline{bundle_.clock.now()});
            channels_.clear();
            servers_.clear();
            firewall_.reset();
            co_return true;
        });
        runtime_.stop();
        runtime_.join();
    }

    template <class F, class R = typename std::invoke_result_t<F&>::value_type>
    R run(F start) {
        return block_on(runtime_.executor(), std::move(start));
    }

    // /t.T/who returns `name`. /t.T/wait does not answer until the server stops.
    Endpoint serve(std::string name, Endpoint listen = {"127.0.0.1", 0}) {
        return run([&]() -> Task<Endpoint> {
            std::map<std::string, Handler> handlers;
            handlers["/t.T/who"] = [name](Request) -> Task<Result<std::string>> { co_return name; };
            Result<std::unique_ptr<Server>> server =
                co_await make_grpc_rpc(bundle_)->serve(listen, std::move(handlers), {});
            MR_CHECK(server.ok());
            servers_.push_back(std::move(*server));
            co_return servers_.back()->local();
        });
    }
    Endpoint behind_a_firewall(Endpoint server) {
        return run([&]() -> Task<Endpoint> {
            firewall_ = std::make_unique<Firewall>(bundle_, server);
            co_return co_await firewall_->start();
        });
    }
    Channel& channel(Endpoint target, ChannelOptions options = {}) {
        run([&]() -> Task<bool> {
            channels_.push_back(make_grpc_rpc(bundle_, {.channels = options})->channel(target));
            co_return true;
        });
        return *channels_.back();
    }
    Result<std::string> who(Channel& to, std::chrono::nanoseconds timeout = 30s) {
        return run([&]() -> Task<Result<std::string>> {
            co_return co_await to.call("/t.T/who", "", Deadline::after(bundle_.clock, timeout));
        });
    }
    // Retries through connection errors, and returns the name of the server that answers.
    std::string who_at_last(Channel& to) {
        for (;;) {
            const Result<std::string> answer = who(to);
            if (answer) return *answer;
            EXPECT_TRUE(answer.error().is(ErrorCode::kUnavailable)) << answer.error().to_string();
        }
    }
    void forget_connections() {
        run([this]() -> Task<bool> {
            firewall_->forget_connections();
            co_return true;
        });
    }

    AsioRuntime runtime_;
    NamedNetwork network_{(runtime_.start_thread("test"), runtime_.bundle().network)};
    Runtime bundle_{runtime_.executor(),      runtime_.bundle().clock,    runtime_.bundle().disk,       network_,
                    runtime_.bundle().random, runtime_.bundle().blocking, runtime_.bundle().remote_disk};
    std::vector<std::unique_ptr<Server>> servers_;
    std::vector<std::unique_ptr<Channel>> channels_;
    std::unique_ptr<Firewall> firewall_;
};

TEST_F(GrpcRoute, AConnectionWithoutCallsIsClosedBeforeAFirewallForgetsIt) {
    Channel& to = channel(behind_a_firewall(serve("a")), {.idle_max = 10ms});
    EXPECT_EQ(*who(to), "a");
    run([this]() -> Task<bool> {
        co_await firewall_->until_clients_left();
        co_return true;
    });
    forget_connections();
    EXPECT_EQ(*who(to), "a");
}

TEST_F(GrpcRoute, ACallThatWaitedInVainLeavesTheNextOneANewConnection) {
    Channel& to = channel(behind_a_firewall(serve("a")));
    EXPECT_EQ(*who(to), "a");
    forget_connections();
    const auto silence = who(to, 50ms);
    ASSERT_FALSE(silence.ok());
    EXPECT_TRUE(silence.error().is(ErrorCode::kTimedOut)) << silence.error().to_string();
    EXPECT_EQ(silence.error().fate(), Fate::kUnknown);
    EXPECT_EQ(*who(to), "a");
}

TEST_F(GrpcRoute, AWaitingCallEndsWhenNothingAnswersPings) {
    Channel& to = channel(behind_a_firewall(serve("a")), {.unanswered_max = 1s, .ping_after = 50ms});
    EXPECT_EQ(who_at_last(to), "a");
    forget_connections();
    const auto silence = who(to, 1h);
    ASSERT_FALSE(silence.ok());
    EXPECT_TRUE(silence.error().is(ErrorCode::kUnavailable)) << silence.error().to_string();
    EXPECT_EQ(silence.error().fate(), Fate::kUnknown);
    EXPECT_EQ(who_at_last(to), "a");
}

TEST_F(GrpcRoute, ANameIsFoundOnceItExistsAndFollowedWhenItMoves) {
    const Endpoint first = serve("a", {"127.0.0.1", 0});
    Channel& to = channel({"controller.invalid", first.port});
    const auto unknown = who(to);
    ASSERT_FALSE(unknown.ok());
    EXPECT_TRUE(unknown.error().is(ErrorCode::kUnavailable));
    EXPECT_EQ(unknown.error().fate(), Fate::kNotApplied);
    EXPECT_THAT(unknown.error().detail(), HasSubstr("cannot resolve host 'controller.invalid'"));

    network_.names["controller.invalid"] = {"127.0.0.1"};
    EXPECT_EQ(*who(to), "a");

    serve("b", {"127.0.0.2", first.port});
    network_.names["controller.invalid"] = {"127.0.0.2"};
    EXPECT_EQ(*who(to), "a");  // the channel keeps its working connection
    run([this]() -> Task<bool> {
        co_await servers_.front()->close(Deadline{bundle_.clock.now()});
        co_return true;
    });
    EXPECT_EQ(who_at_last(to), "b");
}

TEST_F(GrpcRoute, TriesAllAddressesOfANameAndNamesItToTheServer) {
    const Endpoint at = behind_a_firewall(serve("a"));
    network_.names["controller.invalid"] = {"::1", "127.0.0.3", "127.0.0.1"};
    EXPECT_EQ(*who(channel({"controller.invalid", at.port})), "a");
    const std::string seen = run([this]() -> Task<std::string> { co_return firewall_->seen(); });
    EXPECT_THAT(seen, HasSubstr("controller.invalid:" + std::to_string(at.port)));
    EXPECT_EQ(*who(channel({"localhost", at.port})), "a");
}

TEST_F(GrpcRoute, ReachesIpv6AddressesWithAndWithoutBrackets) {
    if (!run([this]() -> Task<bool> { co_return (co_await network_.listen({"::1", 0})).ok(); })) {
        GTEST_SKIP() << "this machine has no IPv6";
    }
    const Endpoint at = serve("a", {"::1", 0});
    EXPECT_EQ(*who(channel(at)), "a");
    EXPECT_EQ(*who(channel({"[::1]", at.port})), "a");
}

// A server that is short of memory ends running calls with RST_STREAM and ENHANCE_YOUR_CALM.
TEST_F(GrpcRoute, NobodyKnowsTheFateOfACallThatTheLibraryEndedForLackOfMemory) {
    constexpr std::string_view kSettings{"\0\0\0\4\0\0\0\0\0", 9};
    constexpr std::string_view kReset{"\0\0\4\3\0\0\0\0\1\0\0\0\xb", 13};
    Gate gate;
    std::unique_ptr<ByteStream> client;
    const auto listener = run([this]() -> Task<std::unique_ptr<Listener>> {
        co_return (co_await network_.listen({"127.0.0.1", 0})).value();
    });
    run([&, this]() -> Task<bool> {
        gate.spawn(runtime_.executor(), [&]() -> Task<void> {
            client = (co_await listener->accept()).value();
            const ByteView settings = as_bytes(kSettings);
            (void)co_await client->write({&settings, 1});
            ByteBuffer buffer(4096);
            std::string received;
            while (received.find("/t.T/who") == std::string::npos) {
                received += as_text(buffer.view().first((co_await client->read_some(buffer.mutable_view())).value()));
            }
            const ByteView reset = as_bytes(kReset);
            (void)co_await client->write({&reset, 1});
        });
        co_return true;
    });
    Channel& to = channel(listener->local());
    const auto ended = who(to);
    ASSERT_FALSE(ended.ok());
    EXPECT_TRUE(ended.error().is(ErrorCode::kNoSpace)) << ended.error().to_string();
    EXPECT_EQ(ended.error().fate(), Fate::kUnknown);
    run([&]() -> Task<bool> {
        co_await gate.close();
        client->close();
        co_await to.close();
        listener->close();
        co_return true;
    });
}

}  // namespace
}  // namespace millrace::rpc
