// SPDX-License-Identifier: Apache-2.0
//
// Tests a store whose connections and containers are spread over several event loops.
#include <map>

#include "common/telemetry/metrics.h"
#include "common/wire/append_assembler.h"
#include "segmentstore/port/testing/tenant_fixture.h"
#include "segmentstore/store/far_handlers.h"

namespace millrace::segmentstore {
namespace {

constexpr std::size_t kMiB = 1024 * 1024;

// Loop N runs container N. The first connection goes to loop 1.
class ShardsTest : public TenantTest {
protected:
    ShardsTest() { options_.containers = 3; }

    static std::string segment_on(std::uint32_t loop) {
        for (std::uint32_t number = 0;; ++number) {
            if (container_of(segment_of(number), 3).number() == loop) return segment_of(number);
        }
    }
    void set_up(Peer& peer, std::uint32_t writer, const std::string& segment) {
        call<wire::AppendSetup>(peer, wire::SetupAppend{1, test_writer(writer), segment, ""});
    }
    void await_acknowledgement(Peer& peer, std::int64_t event) {
        while (!HasFailure() && next<wire::DataAppended>(peer).event_number < event) {
        }
    }
    std::string stored(const std::string& segment) {
        return world_.run([&]() -> Task<std::string> {
            const auto client = co_await TestClient::connect(client_node_.runtime(), {"store", store_->local().port});
            std::string all = co_await read_all(*client, segment);
            co_await client->close();
            co_return all;
        });
    }
    static double gauge(const std::string& name) {
        return telemetry::gauge("millrace_segmentstore_" + name, "").value();
    }
};

TEST_P(ShardsTest, AStalledLoopStopsItsWriterAndLosesNothing) {
    start();
    const std::string stalled = segment_on(2);
    create(stalled);
    Peer& peer = connect();
    set_up(peer, 1, stalled);
    loops_.executor_of(2).freeze();
    std::string expected;
    constexpr int kEvents = 8000;
    for (int event = 1; event <= kEvents; ++event) {
        const std::string data(1000, static_cast<char>('a' + event % 26));
        peer.send(block(test_writer(1), event, 1, data));
        expected += data;
    }
    world_.run_for(1s);
    EXPECT_GT(peer.client->connection->queued_bytes(), expected.size() / 2) << "the store must stop reading";
    loops_.executor_of(2).thaw();
    await_acknowledgement(peer, kEvents);
    EXPECT_TRUE(stored(stalled) == expected);
}

TEST_P(ShardsTest, AConnectionThatEndsWhileItsRequestsWaitLeavesNoGap) {
    start();
    const std::string segment = segment_on(2);
    create(segment);
    Peer& peer = connect();
    set_up(peer, 1, segment);
    node_.disk().fill_up();
    std::string sent;
    for (int event = 1; event <= 400; ++event) {
        const std::string data(50'000, static_cast<char>('a' + event % 26));
        peer.send(block(test_writer(1), event, 1, data));
        sent += data;
    }
    world_.run_for(10s);
    store_->disconnect_clients();
    node_.disk().make_room();
    ASSERT_TRUE(ends_within(peer, 20s));
    const std::string all = stored(segment);
    EXPECT_THAT(all.size(), ::testing::AllOf(::testing::Gt(0u), ::testing::Lt(sent.size())));
    EXPECT_TRUE(sent.starts_with(all));
}

TEST_P(ShardsTest, APeerThatDoesNotReadGetsFewRepliesQueuedAndAllOfThemLater) {
    start();
    Peer& writer = connect();
    for (std::uint32_t loop = 0; loop < 3; ++loop) {
        create(segment_on(loop));
        set_up(writer, loop, segment_on(loop));
        call<wire::DataAppended>(writer, block(test_writer(loop), 1, 1, std::string(kMiB / 2, 'a' + loop)));
    }
    const auto reader =
        world_.run([&] { return TestClient::connect(client_node_.runtime(), {"store", store_->local().port}); });
    constexpr int kReads = 60;
    for (int read = 0; read < kReads; ++read) reader->send(wire::ReadSegment{segment_on(read % 3), 0, kMiB, "", read});
    world_.run_for(6s);
    EXPECT_GT(gauge("unsent_bytes"), 0);
    EXPECT_LT(gauge("unsent_bytes"), 3 * kMiB);
    world_.run([&]() -> Task<void> {
        for (int read = 0; read < kReads; ++read) {
            const auto reply = std::get<wire::SegmentRead>((co_await reader->receive()).value());
            EXPECT_TRUE(as_text(reply.data.view()) == std::string(kMiB / 2, 'a' + reply.request_id % 3));
        }
        co_await reader->close();
    });
}

TEST_P(ShardsTest, TheReadsOfOneLoopDoNotStarveThoseOfAnother) {
    start();
    Peer& peer = connect();
    for (const std::uint32_t loop : {1, 2}) {
        create(segment_on(loop));
        set_up(peer, loop, segment_on(loop));
        call<wire::DataAppended>(peer, block(test_writer(loop), 1, 1, std::string(kMiB / 2, 'x')));
    }
    for (int read = 0; read < 60; ++read) peer.send(wire::ReadSegment{segment_on(1), 0, kMiB, "", 1});
    for (int read = 0; read < 5; ++read) peer.send(wire::ReadSegment{segment_on(2), 0, kMiB, "", 2});
    int far_replies = 0;
    for (int reply = 0; reply < 30; ++reply) far_replies += next<wire::SegmentRead>(peer).request_id == 2 ? 1 : 0;
    EXPECT_EQ(far_replies, 5);
}

TEST_P(ShardsTest, AWriterMovesFromLoopToLoopOnOneConnection) {
    start();
    Peer& peer = connect();
    for (std::uint32_t loop = 0; loop < 3; ++loop) create(segment_on(loop));
    for (int event = 1; event <= 6; ++event) {
        set_up(peer, 1, segment_on(event % 3));
        call<wire::DataAppended>(peer, block(test_writer(1), event, 1, std::to_string(event)));
    }
    EXPECT_EQ(stored(segment_on(0)) + " " + stored(segment_on(1)) + " " + stored(segment_on(2)), "36 14 25");
}

TEST_P(ShardsTest, AReadOnOneLoopKeepsTheConnectionOfAWriterThatFailsOnAnother) {
    start();
    create(segment_on(0));
    create(segment_on(2));
    for (const bool reads : {true, false}) {
        Peer& peer = connect();
        if (reads) peer.send(wire::ReadSegment{segment_on(0), 0, 100, "", 5});
        set_up(peer, 1, segment_on(2));
        if (reads) call<wire::DataAppended>(peer, block(test_writer(1), 1, 1, "x"));
        call<wire::InvalidEventNumber>(peer, block(test_writer(1), 1, 1, "x"));
        EXPECT_EQ(ends_within(peer, 10s), !reads);
    }
}

TEST_P(ShardsTest, FinishedWritersOfAllLoopsMakeRoomForNewOnes) {
    start();
    Peer& peer = connect();
    for (std::uint32_t writer = 0; writer < wire::AppendAssembler::kMaxWriters + 10; ++writer) {
        call<wire::NoSuchSegment>(peer, wire::SetupAppend{1, test_writer(writer), segment_of(writer), ""});
        ASSERT_FALSE(HasFailure()) << writer;
    }
}

TEST_P(ShardsTest, OneBusyLoopGetsMostOfTheCache) {
    options_.cache_bytes = 16 * kMiB;
    start();
    Peer& peer = connect();
    for (std::uint32_t loop : {1, 2}) {
        create(segment_on(loop));
        set_up(peer, loop, segment_on(loop));
        for (int event = 1; event <= 40; ++event)
            call<wire::DataAppended>(peer, block(test_writer(loop), event, 1, std::string(kMiB / 2, 'x')));
        world_.run_for(6s);
        EXPECT_GT(gauge("cache_bytes"), 11 * kMiB);
        EXPECT_LE(gauge("cache_bytes"), 16 * kMiB);
    }
}

TEST_P(ShardsTest, LoadsAndStoredBytesCountOnEveryLoop) {
    open_limits("scope stored=3000");
    start();
    // A container counts from the first call on.
    world_.run([&] { return store_->take_load(false, nullptr); });
    Peer& peer = connect();
    for (std::uint32_t loop = 0; loop < 3; ++loop) {
        create(segment_on(loop));
        set_up(peer, loop, segment_on(loop));
        call<wire::DataAppended>(peer, block(test_writer(loop), 1, 1, std::string(1000, 'x')));
    }
    std::map<std::string, std::uint64_t> loads;
    world_.run([&] {
        return store_->take_load(false, [&](std::string_view name, const container::SegmentLoad& load) {
            loads[std::string{name}] = load.bytes;
        });
    });
    EXPECT_THAT(loads, ::testing::AllOf(::testing::SizeIs(3), ::testing::Each(::testing::Pair(::testing::_, 1000))));
    world_.run_for(3s);
    EXPECT_EQ(limits_->tenants().of("scope")->measured_bytes(), 3000u);
    call<wire::WrongHost>(peer, block(test_writer(2), 2, 1, "x"));
}

INSTANTIATE_TEST_SUITE_P(Loops, ShardsTest, ::testing::Values(3));

}  // namespace
}  // namespace millrace::segmentstore
