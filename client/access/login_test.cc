// SPDX-License-Identifier: Apache-2.0
#include "client/access/login.h"

#include <gtest/gtest.h>

#include "client/access/loopback.h"
#include "client/control/controllers.h"
#include "common/sim/world.h"
#include "proto/controller/controller.pb.h"

namespace millrace::client {
namespace {

using LoginAnswer = std::function<Result<std::string>(const std::string& host, const std::string& header)>;

class AnsweringChannel final : public rpc::Channel {
public:
    AnsweringChannel(std::string host, LoginAnswer answer) : host_{std::move(host)}, answer_{std::move(answer)} {}
    Task<Result<std::string>> call(std::string, std::string, Deadline, rpc::Metadata metadata) override {
        co_return answer_(host_, metadata["authorization"]);
    }
    Task<void> close() override { co_return; }

private:
    const std::string host_;
    const LoginAnswer answer_;
};

class AnsweringRpc final : public rpc::Rpc {
public:
    explicit AnsweringRpc(LoginAnswer answer) : answer_{std::move(answer)} {}
    Task<Result<std::unique_ptr<rpc::Server>>> serve(Endpoint, std::map<std::string, rpc::Handler>,
                                                     rpc::Handler) override {
        co_return Error{ErrorCode::kUnsupported, "only for clients"};
    }
    std::unique_ptr<rpc::Channel> channel(Endpoint target) override {
        return std::make_unique<AnsweringChannel>(target.host, answer_);
    }

private:
    const LoginAnswer answer_;
};

class Login : public ::testing::Test {
protected:
    void log_in(ClientCredentials credentials, bool may_travel) {
        const auto answer = [this](const std::string&, const std::string& header) -> Result<std::string> {
            if (header == refused) return Error{ErrorCode::kUnauthenticated, "it has expired"};
            return header;
        };
        rpc = with_login(runtime, std::make_unique<AnsweringRpc>(answer), std::move(credentials), may_travel);
    }
    // Returns the header that arrives, or the error.
    std::string call(const std::string& host) {
        const auto channel = rpc->channel({host, 9090});
        const auto reply = world.run([&] { return channel->call("/a/b", "", Deadline::never()); });
        return reply ? *reply : reply.error().detail();
    }

    sim::World world{1};
    Runtime runtime = world.add_node("app").runtime();
    std::unique_ptr<rpc::Rpc> rpc;
    std::string refused;
};

TEST_F(Login, APasswordLeavesThisMachineOnlyIfItMay) {
    log_in({.user = "Aladdin", .password = "open sesame"}, false);
    EXPECT_EQ(call("localhost"), "Basic QWxhZGRpbjpvcGVuIHNlc2FtZQ==");
    EXPECT_EQ(call("other"), "the client sends no credentials without TLS to other:9090");
    log_in({.user = "Aladdin", .password = "open sesame"}, true);
    EXPECT_EQ(call("other"), "Basic QWxhZGRpbjpvcGVuIHNlc2FtZQ==");

    for (const char* host : {"127.0.0.1", "127.10.0.255", "::1"}) EXPECT_TRUE(names_this_machine(host)) << host;
    for (const char* host :
         {"127.0.0.1.example", "127.a.b.c", "127.0.0.256", "127.0.0.", "127.0.0.09", "0.0.0.0", ""}) {
        EXPECT_FALSE(names_this_machine(host)) << host;
    }
}

TEST_F(Login, ABearerTokenIsFetchedAgainAfterASecondOrARefusal) {
    int fetched = 0;
    log_in({.token = [&]() -> Result<std::string> { return "t" + std::to_string(++fetched) + "\r\n"; }}, true);
    EXPECT_EQ(call("a"), "Bearer t1");
    EXPECT_EQ(call("b"), "Bearer t1");
    refused = "Bearer t1";
    EXPECT_EQ(call("a"), "Bearer t2");
    world.run_for(std::chrono::seconds{2});
    EXPECT_EQ(call("a"), "Bearer t3");

    log_in({.token = []() -> Result<std::string> { return std::string{"t1"}; }}, true);
    EXPECT_EQ(call("a"), "cannot log in at a:9090 with a bearer token: it has expired");
}

TEST_F(Login, ADiscoveredControllerWithABadCertificateIsPassedOver) {
    io::pravega::controller::stream::api::grpc::v1::ServerResponse list;
    for (const char* host : {"given", "bad", "good"}) {
        auto* const node = list.add_nodeuri();
        node->set_endpoint(host);
        node->set_port(9090);
    }
    std::string down;
    AnsweringRpc cluster{[&](const std::string& host, const std::string&) -> Result<std::string> {
        if (host == down) return Error{ErrorCode::kUnavailable, "down"};
        if (host == "bad" || !refused.empty()) return Error{ErrorCode::kUnauthenticated, "refused"};
        return list.SerializeAsString();
    }};
    constexpr std::chrono::seconds kTries{10};
    Controllers controllers{runtime, cluster, {{"given", 9090}}, kTries};
    const auto ask = [&] { return world.run([&] { return controllers.call("/a/b", "", {kTries, {}}); }); };
    EXPECT_TRUE(ask().ok());
    world.run_for(kTries);
    down = "given";
    EXPECT_TRUE(ask().ok());
    EXPECT_EQ(controllers.answered_last(), "good:9090");

    refused = "everybody";
    const MonotonicTime begin = world.now();
    EXPECT_EQ(ask().error().code(), ErrorCode::kUnauthenticated);
    EXPECT_LT(world.now() - begin, std::chrono::seconds{1});
    world.run([&] { return controllers.close(); });
}

}  // namespace
}  // namespace millrace::client
