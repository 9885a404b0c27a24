// SPDX-License-Identifier: Apache-2.0
//
// Tests real gRPC over our TLS on loopback: identities, refusals, reconnecting, closing, and callers that stall.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "common/rpc/grpc/callers.h"
#include "common/rpc/grpc/grpc_rpc.h"
#include "common/runtime/asio/asio_runtime.h"
#include "common/runtime/asio/testing/block_on.h"
#include "common/runtime/gate.h"
#include "common/tls/certificates.h"
#include "common/tls/credentials.h"
#include "common/tls/network.h"

namespace millrace::rpc {
namespace {

using namespace std::chrono_literals;
using testing::HasSubstr;

class GrpcTls : public testing::Test {
protected:
    GrpcTls() { machine_.start_thread("test"); }
    ~GrpcTls() override {
        run([this]() -> Task<bool> {
            stalled_.clear();
            for (auto& channel : channels_) co_await channel->close();
            if (server_) co_await server_->close(after(1s));
            channels_.clear();
            server_.reset();
            co_return true;
        });
        machine_.stop();
        machine_.join();
    }

    template <class F, class R = typename std::invoke_result_t<F&>::value_type>
    R run(F start) {
        return block_on(machine_.executor(), std::move(start));
    }
    Deadline after(std::chrono::nanoseconds duration) { return Deadline::after(runtime_.clock, duration); }

    tls::KeyPair pair(tls::Role role, std::string name) {
        return tls::issue(authority_, {role, std::move(name), {"localhost"}}, now_).value();
    }
    tls::Options showing(const tls::KeyPair& pair = {}) {
        return {.credentials =
                    tls::Credentials::from_pems({pair.certificate, pair.key, authority_.certificate}, now_).value()};
    }
    tls::Options as_node() { return showing(pair(tls::Role::kServer, "node")); }

    // Replaces the server, on the same port.
    void serve(std::optional<tls::Options> options) {
        run([&]() -> Task<bool> {
            if (server_) co_await server_->close(after(30s));
            Handler handler = [this](Request request) -> Task<Result<std::string>> {
                if (request.method == "/t/login") {
                    callers_->logged_in(request.peer, "ann");
                    co_return request.peer;
                }
                if (request.method == "/t/name") co_return request.certificate_name;
                if (request.method == "/t/peer") co_return request.peer;
                if (request.method == "/t/busy") co_return Error{ErrorCode::kUnavailable, "busy"};
                if (request.method == "/t/late") {
                    entered_.set(true);
                    co_await sleep_for(runtime_.clock, 100ms);
                }
                co_return request.body;
            };
            const auto rpc = make_grpc_rpc(runtime_, {.tls = options, .callers = callers_});
            server_ = (co_await rpc->serve({"127.0.0.1", port_}, {}, std::move(handler))).value();
            port_ = server_->local().port;
            co_return true;
        });
    }
    Channel& channel(std::optional<tls::Options> options, std::string host = "localhost") {
        channels_.push_back(make_grpc_rpc(runtime_, {.tls = std::move(options)})->channel({std::move(host), port_}));
        return *channels_.back();
    }
    Result<std::string> call(Channel& channel, std::string method, std::string body = {}) {
        return run([&] { return channel.call(method, body, after(60s)); });
    }
    std::string answer(Channel& channel, std::string method) {
        const Result<std::string> reply = call(channel, std::move(method));
        return reply ? *reply : reply.error().to_string();
    }
    std::string refusal(Channel& channel) {
        const Result<std::string> reply = call(channel, "/t/name");
        if (reply) return "accepted";
        EXPECT_EQ(reply.error().code(), ErrorCode::kUnauthenticated) << reply.error().detail();
        EXPECT_EQ(reply.error().fate(), Fate::kNotApplied);
        return reply.error().detail();
    }

    // Connects, and begins `calls` calls whose requests never come. Before that it may log in with a complete call.
    std::unique_ptr<ByteStream> stall(int calls, bool as_user = false) {
        using namespace std::string_literals;
        const auto frame = [](char type, char flags, int id, const std::string& body) {
            return "\0\0"s + static_cast<char>(body.size()) + type + flags + "\0\0"s + static_cast<char>(id >> 8) +
                   static_cast<char>(id) + body;
        };
        const std::string headers = "\x83\x86\4\x08/t/login\1\1x\0\2te\x08trailers\x0f\x10\x10"s + "application/grpc";
        std::string first = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(4, 0, 0, "");
        if (as_user) first += frame(1, 4, 1, headers) + frame(0, 1, 1, std::string(5, '\0'));
        std::string rest;
        for (int i = 0; i < calls; ++i) rest += frame(1, 4, 3 + 2 * i, headers);
        const auto network = tls::make_network(runtime_, showing());
        auto stream = run([&] { return network->connect({"localhost", port_}, after(60s)); }).value();
        send(*stream, first);
        if (as_user) EXPECT_TRUE(receives(*stream, "ipv4:"));
        send(*stream, rest + frame(6, 0, 0, "all sent"));
        (void)receives(*stream, "all sent");
        return stream;
    }
    void send(ByteStream& stream, const std::string& text) {
        const ByteView bytes = as_bytes(text);
        (void)run([&] { return stream.write({&bytes, 1}); });
    }
    // False if the connection ends first.
    bool receives(ByteStream& stream, std::string_view wanted) {
        std::string seen;
        for (ByteBuffer buffer(1); !seen.ends_with(wanted); seen += as_text(buffer.view())) {
            const auto count = run([&] { return stream.read_some(buffer.mutable_view()); });
            if (!count || *count == 0) return false;
        }
        return true;
    }
    ByteStream& stalling(int calls, bool as_user = false) { return *stalled_.emplace_back(stall(calls, as_user)); }
    void serve_users(CallerLimits limits) {
        callers_ = std::make_shared<Callers>(limits);
        serve(as_node());
    }

    AsioRuntime machine_;
    const Runtime runtime_ = machine_.bundle();
    const WallTime now_ = runtime_.clock.wall_now();
    const tls::KeyPair authority_ = tls::make_authority("CA", now_).value();
    std::uint16_t port_ = 0;
    std::unique_ptr<Server> server_;
    std::vector<std::unique_ptr<Channel>> channels_;
    OneShot<bool> entered_;
    std::shared_ptr<Callers> callers_;
    std::vector<std::unique_ptr<ByteStream>> stalled_;
};

TEST_F(GrpcTls, EachCallCarriesItsOwnConnectionsNameAndAddress) {
    serve(as_node());
    Channel& ann = channel(showing(pair(tls::Role::kClient, "ann")));
    Channel& nobody = channel(showing());
    for (int i = 0; i < 2; ++i) {
        EXPECT_EQ(answer(ann, "/t/name"), "ann");
        EXPECT_EQ(answer(nobody, "/t/name"), "");
    }
    const std::string peer = answer(ann, "/t/peer");
    EXPECT_THAT(peer, testing::StartsWith("ipv4:127.0.0.1:"));
    EXPECT_NE(answer(nobody, "/t/peer"), peer);
    // The server's own UNAVAILABLE does not cost the connection.
    EXPECT_THAT(answer(ann, "/t/busy"), HasSubstr("busy"));
    EXPECT_EQ(answer(ann, "/t/peer"), peer);
}

TEST_F(GrpcTls, RefusalsSayWhyAndStopRetries) {
    serve(as_node());
    const tls::KeyPair other = tls::make_authority("Other", now_).value();
    EXPECT_THAT(refusal(channel(showing(), "127.0.0.1")), HasSubstr("not for the host name '127.0.0.1'"));
    EXPECT_THAT(refusal(channel(tls::Options{
                    .credentials = tls::Credentials::from_pems({.authorities = other.certificate}, now_).value()})),
                HasSubstr("unknown authority"));
    EXPECT_THAT(refusal(channel(showing(tls::issue(other, {tls::Role::kClient, "node"}, now_).value()))),
                HasSubstr("does not trust the authority"));
    EXPECT_THAT(refusal(channel(std::nullopt, "127.0.0.1")), HasSubstr("speaks TLS"));
    serve(std::nullopt);
    EXPECT_THAT(refusal(channel(showing())), HasSubstr("speaks plain text"));
}

TEST_F(GrpcTls, AClosingServerDeliversItsLastReplyAndTheChannelReconnects) {
    serve(as_node());
    Channel& client = channel(showing());
    const std::string body(kMaxMessageBytes, 'x');
    const Result<std::string> last = run([&]() -> Task<Result<std::string>> {
        Gate gate;
        gate.spawn(runtime_.executor, [&]() -> Task<void> {
            co_await entered_.wait();
            co_await server_->close(after(60s));
        });
        Result<std::string> reply = co_await client.call("/t/late", body, after(60s));
        entered_.set(true);
        co_await gate.close();
        co_return reply;
    });
    ASSERT_TRUE(last) << last.error().detail();
    EXPECT_TRUE(*last == body);

    const Result<std::string> down = call(client, "/t/echo");
    ASSERT_FALSE(down);
    EXPECT_EQ(down.error().code(), ErrorCode::kUnavailable);
    EXPECT_EQ(down.error().fate(), Fate::kNotApplied);
    serve(as_node());
    const Deadline max_wait = after(60s);
    while (!call(client, "/t/echo")) ASSERT_FALSE(max_wait.passed(runtime_.clock));
}

TEST_F(GrpcTls, CallsWithoutARequestKeepNobodyOut) {
    serve_users({.login_time = 1h, .request_time = 1h});
    Channel& user = channel(showing());
    const std::string peer = answer(user, "/t/login");
    for (const bool as_user : {false, true}) {
        for (int i = 0; i < 5; ++i) stalling(830, as_user);
        EXPECT_EQ(answer(user, "/t/peer"), peer);
        EXPECT_THAT(answer(channel(showing()), "/t/login"), testing::StartsWith("ipv4:"));
    }
    EXPECT_FALSE(receives(*stalled_[0], "the end"));
    // The user's oldest call gets RST_STREAM.
    EXPECT_TRUE(receives(*stalled_[5], std::string_view{"\0\0\4\3\0\0\0\0\3", 9}));
}

TEST_F(GrpcTls, AStrangerThatSendsTooMuchIsEndedButAUserIsNot) {
    serve_users({.stranger_bytes = 64 * 1024});
    Channel& client = channel(showing());
    const std::string body(1024 * 1024, 'x');
    EXPECT_FALSE(call(client, "/t/echo", body));
    EXPECT_THAT(answer(client, "/t/login"), testing::StartsWith("ipv4:"));
    EXPECT_TRUE(call(client, "/t/echo", body));
}

TEST_F(GrpcTls, TimeEndsStrangersAndIncompleteCallsButNotIdleUsers) {
    serve_users({.login_time = 2s, .request_time = 2s});
    Channel& user = channel(showing());
    Channel& idle = channel(showing());
    const std::string peer = answer(user, "/t/login");
    const std::string first = answer(idle, "/t/peer");
    EXPECT_TRUE(receives(stalling(1, true), std::string_view{"\0\0\4\3\0\0\0\0\3", 9}));
    EXPECT_FALSE(receives(stalling(0), "the end"));
    EXPECT_EQ(answer(user, "/t/peer"), peer);
    EXPECT_THAT(answer(idle, "/t/login"), testing::AllOf(testing::StartsWith("ipv4:"), testing::Ne(first)));
}

TEST_F(GrpcTls, ANewcomerEndsTheOldestStrangerAlsoWithoutTls) {
    callers_ = std::make_shared<Callers>(CallerLimits{.strangers = 1, .login_time = 1h});
    serve(std::nullopt);
    stalled_.push_back(run([&] { return runtime_.network.connect({"127.0.0.1", port_}, after(60s)); }).value());
    EXPECT_THAT(answer(channel(std::nullopt, "127.0.0.1"), "/t/login"), testing::StartsWith("ipv4:127.0.0.1:"));
    EXPECT_FALSE(receives(*stalled_[0], "the end"));
}

TEST_F(GrpcTls, CloseCancelsACallThatWaitsForASilentServer) {
    const auto silent = run([&] { return runtime_.network.listen({"127.0.0.1", 0}); }).value();
    port_ = silent->local().port;
    Channel& client = channel(showing(), "127.0.0.1");
    const Result<std::string> reply = run([&]() -> Task<Result<std::string>> {
        Gate gate;
        gate.spawn(runtime_.executor, [&]() -> Task<void> {
            const auto connection = co_await silent->accept();
            co_await client.close();
            silent->close();
        });
        Result<std::string> cancelled = co_await client.call("/t/echo", "", Deadline::never());
        co_await gate.close();
        co_return cancelled;
    });
    EXPECT_EQ(reply.error().code(), ErrorCode::kCancelled);
}

}  // namespace
}  // namespace millrace::rpc
