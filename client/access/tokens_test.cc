// SPDX-License-Identifier: Apache-2.0
//
// Writers and readers against a store that demands short-lived tokens.
#include "client/access/tokens.h"

#include <gtest/gtest.h>

#include "client/bytes/byte_segment.h"
#include "client/reader/consumer.h"
#include "client/reader/reader_core.h"
#include "client/writer/testing/writer_fixture.h"
#include "common/base/base64.h"
#include "tests/sim/seeded_test.h"

namespace millrace::client::testing {
namespace {

using namespace std::chrono_literals;

// A writer, and a reader if the test opens one.
class TokenWorld : public WriterWorld {
public:
    TokenWorld(std::uint64_t seed, std::chrono::seconds life, TokenPolicy policy = {.expected = true})
        : WriterWorld{seed, 4} {
        cluster.token_life = life;
        client.tokens.set_policy(policy);
    }
    ~TokenWorld() {
        if (reader_) world.run([this] { return reader_->stop(); });
    }

    void open_reader() {
        reader_ = world.run([this] { return ReaderCore::open(client, kStream, {}); }).value();
        consumer_.emplace(reader_->handover(), reader_->start_position(), [this] { reader_->resume(); });
    }
    // Lets time pass, and then takes the events that have arrived.
    Result<void> read_for(std::chrono::nanoseconds time) {
        world.run_for(time);
        while (auto next = consumer_->poll()) {
            if (!*next) return next->error();
            read.emplace_back(as_text((*next)->event.payload));
        }
        return ok();
    }

    std::vector<std::string> read;

private:
    std::shared_ptr<ReaderCore> reader_;
    std::optional<Consumer> consumer_;
};

class TokensUnderFaults : public sim::SeededTest {};
INSTANTIATE_TEST_SUITE_P(Seeds, TokensUnderFaults, sim::seeds(10), sim::seed_name);

TEST_P(TokensUnderFaults, NoEventIsLostRepeatedOrReordered) {
    TokenWorld w{GetParam(), std::chrono::seconds{1 + GetParam() % 3}};
    Random& random = w.app.runtime().random;
    w.open_reader();
    for (int round = 0; round < 300; ++round) {
        w.write_round(8);
        if (random.between(0, 15) == 0) w.cluster.reachable = !w.cluster.reachable;
        if (random.between(0, 15) == 0) w.cluster.append_delay = random.between(0, 1) == 0 ? 0ms : 100ms;
        if (random.between(0, 50) == 0) w.cluster.cut_connections();
        if (round % 100 == 50) w.scale_to(random.between(1, 5));
        // The first contact has a time limit.
        if (round < 10) w.cluster.reachable = true;
        const auto read = w.read_for(std::chrono::milliseconds{random.between(1, 300)});
        ASSERT_TRUE(read.ok()) << read.error().to_string();
    }
    w.cluster.reachable = true;
    w.cluster.append_delay = 0ms;
    ASSERT_TRUE(w.flush().ok());
    for (int i = 0; i < 10; ++i) ASSERT_TRUE(w.read_for(1s).ok());
    EXPECT_EQ(w.check(), "");
    EXPECT_EQ(check_order(w.read, w.written), "");
    EXPECT_GT(w.cluster.token_calls, 10u);
}

TEST(Tokens, AreSharedAndRenewedAhead) {
    TokenWorld w{1, 10s};
    w.cluster.controller_delay = 500ms;
    w.open_reader();
    w.write_round(32);
    ASSERT_TRUE(w.read_for(3s).ok());
    EXPECT_EQ(w.cluster.token_calls, 2u);
    for (int round = 0; round < 600; ++round) {
        w.write_round(32);
        ASSERT_TRUE(w.read_for(100ms).ok());
        ASSERT_EQ(w.read.size(), 32u * (round + 2)) << "an event has waited for the controller";
    }
    EXPECT_EQ(w.cluster.token_refusals, 0u);
    EXPECT_EQ(w.writer->stats().reconnects, 0u);
    EXPECT_GE(w.cluster.token_calls, 20u);
    EXPECT_LE(w.cluster.token_calls, 30u);
}

TEST(Tokens, AReadOnlyUserReadsAfterALongWaitButCannotWrite) {
    TokenWorld w{1, 3s};
    w.cluster.granted = Permission::kRead;
    w.open_reader();
    ASSERT_TRUE(w.read_for(5min).ok());
    w.cluster.put(w.first(), "late");
    ASSERT_TRUE(w.read_for(100ms).ok());
    EXPECT_EQ(w.read, std::vector<std::string>{"late"});
    w.write_round(1);
    const auto flushed = w.flush();
    EXPECT_EQ(flushed.error().code(), ErrorCode::kPermissionDenied);
    EXPECT_EQ(w.cluster.setups, 0u);
}

TEST(Tokens, RevocationEndsWriterAndReaderWithinALife) {
    TokenWorld w{1, 10s};
    w.open_reader();
    w.write_round(8);
    ASSERT_TRUE(w.read_for(1s).ok());
    w.cluster.granted = Permission::kNone;
    ASSERT_TRUE(w.read_for(10s).ok());
    w.write_round(1);
    EXPECT_EQ(w.flush().error().code(), ErrorCode::kPermissionDenied);
    w.cluster.put(w.first(), "secret");
    EXPECT_EQ(w.read_for(1s).error().code(), ErrorCode::kPermissionDenied);
    EXPECT_EQ(w.read.size(), 8u);
}

TEST(Tokens, AnIdleWriterLeavesTheStoreAlone) {
    TokenWorld w{1, 10s};
    w.cluster.controller_delay = 500ms;
    w.write_round(1);
    ASSERT_TRUE(w.flush().ok());
    w.world.run_for(1min);
    EXPECT_EQ(w.cluster.setups, 1u);
    const MonotonicTime begin = w.world.now();
    w.write_round(1);
    ASSERT_TRUE(w.flush().ok());
    EXPECT_LT(w.world.now() - begin, 100ms);
    w.cluster.delete_stream();
    w.world.run_for(1min);
    EXPECT_TRUE(w.flush().ok());
}

TEST(Tokens, AreFetchedOnlyOnceAStoreDemandsThem) {
    TokenWorld w{1, 0s, {}};
    w.open_reader();
    w.write_round(8);
    ASSERT_TRUE(w.read_for(1s).ok());
    EXPECT_EQ(w.cluster.token_calls, 0u);
    w.cluster.token_life = 600s;
    w.cluster.cut_connections();
    w.write_round(8);
    ASSERT_TRUE(w.read_for(5s).ok());
    EXPECT_EQ(check_order(w.read, w.written), "");
}

TEST(Tokens, ANewKeyCostsOneFetchAndAWrongKeyIsFinal) {
    TokenWorld w{1, 600s};
    w.write_round(8);
    ASSERT_TRUE(w.flush().ok());
    w.cluster.tokens.clear();
    w.write_round(8);
    ASSERT_TRUE(w.flush().ok());
    EXPECT_EQ(w.cluster.token_calls, 2u);
    w.world.run_for(1min);
    w.cluster.store_has_other_key = true;
    w.write_round(8);
    EXPECT_EQ(w.flush().error().code(), ErrorCode::kUnauthenticated);
    EXPECT_EQ(w.cluster.token_calls, 3u);
}

TEST(Tokens, AByteWriterSetsUpAgainForEachNewToken) {
    WriterWorld w{1, 1};
    w.cluster.token_life = 3s;
    w.client.tokens.set_policy({.expected = true});
    ByteSegment bytes{w.client, kStream};
    EXPECT_TRUE(w.world.run([&] { return bytes.open(); }).ok());
    std::int64_t end = 0;
    const auto append = [&] { return w.world.run([&] { return bytes.append(end++, Bytes::copy_of("x")); }); };
    for (int i = 0; i < 50; ++i) {
        EXPECT_TRUE(append().ok());
        w.world.run_for(i % 10 == 0 ? 10s : 300ms);
    }
    EXPECT_EQ(w.world.run([&] { return bytes.read(0, 1024); }).value().size(), 50u);
    EXPECT_EQ(w.cluster.token_refusals, 0u);

    w.cluster.granted = Permission::kRead;
    w.world.run_for(3s);
    const auto refused = append();
    EXPECT_EQ(refused.error().code(), ErrorCode::kPermissionDenied);
    EXPECT_EQ(refused.error().fate(), Fate::kNotApplied);
    w.world.run([&] { return bytes.close(); });
}

TEST(Tokens, StayOnThisMachineWithoutTls) {
    TokenWorld w{1, 600s, {.expected = true, .may_travel = false}};
    w.write_round(1);
    EXPECT_EQ(w.flush().error().code(), ErrorCode::kUnauthenticated);
    EXPECT_EQ(w.cluster.connections_made, 0u);
}

TEST(Tokens, ALimitEndsTheWriterAtOnce) {
    TokenWorld w{1, 600s};
    w.cluster.setup_refusal = "limit exceeded: scope 'scope' stores 1 GiB";
    w.write_round(1);
    const auto flushed = w.flush();
    EXPECT_EQ(flushed.error().code(), ErrorCode::kNoSpace);
    EXPECT_TRUE(flushed.error().detail().ends_with(w.cluster.setup_refusal));
    EXPECT_EQ(w.cluster.setups, 1u);
}

TEST(Tokens, LifeComesFromTheClaims) {
    const auto life = [](std::string_view claims) {
        return life_of_token("h." + to_base64(claims, Base64::kUrl) + ".s");
    };
    EXPECT_EQ(life(R"({"user":"exp","iat": 100,"exp":700})"), 600s);
    EXPECT_EQ(life(R"({"iat":700,"exp":100})"), 0s);
    EXPECT_EQ(life(R"({"iat":0,"exp":9223372036854775807})"), 365 * 24h);
    for (const char* claims : {"", R"({"iat":1})", R"({"iat":1,"exp")", R"({"iat":-1,"exp":1})"}) {
        EXPECT_FALSE(life(claims).has_value()) << claims;
    }
    for (const char* token : {"", ".", "..", "a.!.c"}) EXPECT_FALSE(life_of_token(token).has_value()) << token;
}

}  // namespace
}  // namespace millrace::client::testing
