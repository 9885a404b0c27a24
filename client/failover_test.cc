// SPDX-License-Identifier: Apache-2.0
//
// Tests the client in virtual time against three controllers and three stores that die, freeze and move segments.
#include <gtest/gtest.h>

#include <thread>

#include "client/bytes/byte_segment.h"
#include "client/control/controller_list.h"
#include "client/reader/consumer.h"
#include "client/reader/reader_core.h"
#include "client/streams/stream_admin.h"
#include "client/testing/fake_controllers.h"
#include "client/writer/writer_core.h"
#include "common/sim/world.h"
#include "tests/sim/seeded_test.h"

namespace millrace::client::testing {
namespace {

using namespace std::chrono_literals;
using State = FakeControllers::State;

struct Layout {
    std::string given = "a:9090";
    std::size_t segments = 3;  // segment n begins on store n % 3
    Timeouts timeouts{10s, 0s};
    std::uint64_t seed = 1;
};
const Layout kAllGiven{.given = "a:9090,b:9090,c:9090"};

class ThreeNodes {
public:
    explicit ThreeNodes(const Layout& layout = {})
        : world{layout.seed},
          cluster{world.add_node("store").runtime(), stream, layout.segments},
          client{world.add_node("app").runtime(), Home{world.executor(), std::this_thread::get_id()}, controllers,
                 parse_controllers(layout.given).value(), layout.timeouts} {
        controllers.listed = {"a", "b", "c"};
        EXPECT_TRUE(world.run([this] { return cluster.start("store", "0.0.0.0"); }).ok());
        for (int i = 0; i < 2; ++i) EXPECT_TRUE(world.run([this] { return cluster.add_store(); }).ok());
        for (const SegmentId id : cluster.current()) cluster.owners[id] = static_cast<std::size_t>(id.value % 3);
    }
    // Every test also checks that closing waits for no server.
    ~ThreeNodes() {
        world.run([this]() -> Task<bool> {
            const MonotonicTime begin = world.now();
            if (writer) co_await writer->stop();
            if (reader) co_await reader->stop();
            co_await client.close();
            EXPECT_LT(world.now() - begin, 100ms);
            co_await cluster.close();
            co_return true;
        });
    }

    template <class Start>
    auto timed(Start start) {
        const MonotonicTime begin = world.now();
        auto result = world.run(start, 1h);
        took = world.now() - begin;
        return result;
    }
    Result<StreamConfig> ask() {
        return timed([this] { return client.controller.configuration(stream); });
    }
    Result<void> change() {
        return timed([this] { return client.controller.truncate(stream, {}); });
    }
    Result<void> flush() {
        return timed([this] { return writer->flush(writer->staging().begin_flush()); });
    }
    void after(std::chrono::nanoseconds time, UniqueFunction<void()> happen) {
        world.clock().schedule(world.now() + time, world.executor(), std::move(happen));
    }
    void move(std::size_t from, std::size_t to) {
        for (auto& [segment, store] : cluster.owners) {
            if (store == from) store = to;
        }
    }

    void open() {
        writer = world.run([this] { return WriterCore::open(client, stream, {}); }).value();
        reader = world.run([this] { return ReaderCore::open(client, stream, {}); }).value();
        consumer.emplace(reader->handover(), reader->start_position(), [this] { reader->resume(); });
    }
    void open_and_connect() {
        open();
        write();
        ASSERT_TRUE(delivers_within(1s));
    }
    // Writes one event to each segment.
    void write() {
        for (const auto& [id, segment] : cluster.segments()) {
            const std::string key = std::to_string(id.value);
            const double position = (segment.range.low + segment.range.high) / 2;
            EXPECT_TRUE(writer->write(position, key + "#" + std::to_string(written[key]++), {}).ok());
        }
    }
    // Whether the reader returns every event once and in order within `time`.
    bool delivers_within(std::chrono::nanoseconds time) {
        world.run_for(time);
        while (const auto next = consumer->poll()) {
            if (!next->ok()) {
                ADD_FAILURE() << next->error().to_string();
                return false;
            }
            read.emplace_back(as_text((*next)->event.payload));
        }
        return check_order(read, written).empty();
    }

    const StreamName stream{"scope", "stream"};
    sim::World world;
    FakeCluster cluster;
    FakeControllers controllers{world.clock(), cluster};
    ClientCore client;
    std::shared_ptr<WriterCore> writer;
    std::shared_ptr<ReaderCore> reader;
    std::optional<Consumer> consumer;
    std::map<std::string, std::uint64_t> written;
    std::vector<std::string> read;
    std::chrono::nanoseconds took{};
};

TEST(ControllerFailover, BadControllersAtTheFrontCostSecondsOnce) {
    for (const State state : {State::kDead, State::kSilent, State::kCutOff}) {
        for (const bool workflow : {false, true}) {
            ThreeNodes w{kAllGiven};
            w.controllers.states = {{"a", state}, {"b", state}};
            EXPECT_TRUE(workflow ? w.change().ok() : w.ask().ok());
            EXPECT_LT(w.took, state == State::kDead ? 10ms : 3100ms);
            EXPECT_TRUE(w.ask().ok());
            EXPECT_LT(w.took, 10ms);
        }
    }
}

TEST(ControllerFailover, FitsIntoAShortTimeout) {
    ThreeNodes w{{.given = kAllGiven.given, .timeouts = {1s, 0s}}};
    w.controllers.states["a"] = State::kSilent;
    EXPECT_TRUE(w.ask().ok());
}

TEST(ControllerFailover, SendsASlowWorkflowOnlyOnce) {
    ThreeNodes w{kAllGiven};
    w.controllers.truncation_takes = 90s;
    EXPECT_TRUE(w.change().ok());
    EXPECT_EQ(w.controllers.truncations, 1u);
}

TEST(ControllerFailover, LeavesAControllerThatFailsLateInAWorkflow) {
    for (const State state : {State::kDead, State::kSilent}) {
        ThreeNodes w;
        w.controllers.truncation_takes = 30s;
        w.after(20s, [&] { w.controllers.states["a"] = state; });
        EXPECT_TRUE(w.change().ok());
        EXPECT_LT(w.took, 55s);
    }
}

TEST(ControllerFailover, SendsNoChangeToAControllerThatDoesNotAnswer) {
    for (const State state : {State::kDead, State::kSilent}) {
        ThreeNodes w{kAllGiven};
        w.controllers.states["a"] = state;
        w.cluster.delete_stream();
        const Error error = w.change().error();
        EXPECT_TRUE(error.is(ErrorCode::kNotFound));
        EXPECT_EQ(error.fate(), Fate::kNotApplied);
    }
}

TEST(ControllerFailover, KeepsTheFateOfAnAbandonedAttempt) {
    ThreeNodes w{kAllGiven};
    w.controllers.truncation_takes = 30s;
    w.after(20s, [&] {
        w.controllers.states["a"] = State::kSilent;
        w.cluster.delete_stream();
    });
    const Error error = w.change().error();
    EXPECT_TRUE(error.is(ErrorCode::kNotFound));
    EXPECT_EQ(error.fate(), Fate::kUnknown);
}

TEST(ControllerFailover, NamesEveryAddress) {
    ThreeNodes w{{.given = "a:9090,b:9090"}};
    w.controllers.states = {{"a", State::kDead}, {"b", State::kDead}};
    EXPECT_EQ(w.change().error().detail(),
              "controllers a:9090, b:9090 could not be reached for 10 s: a refuses; b refuses");
    w.controllers.states["a"] = w.controllers.states["b"] = State::kSilent;
    EXPECT_TRUE(w.ask().error().detail().starts_with("controllers a:9090, b:9090 could not"));
}

TEST(Discovery, LearnsFromAControllerThatCannotServe) {
    ThreeNodes w;
    w.controllers.states["a"] = State::kCutOff;
    EXPECT_TRUE(w.ask().ok());
}

TEST(Discovery, DelaysNeitherCallsNorTheClose) {
    ThreeNodes w;
    w.controllers.discovery_takes = 1h;
    for (int i = 0; i < 2; ++i) {
        EXPECT_TRUE(w.ask().ok());
        EXPECT_LT(w.took, 10ms);
    }
}

TEST(Discovery, IgnoresAListOfOne) {
    ThreeNodes w;
    w.controllers.listed = {"stranger"};
    EXPECT_TRUE(w.ask().ok());
    w.world.run_for(1min);
    w.controllers.states["a"] = State::kDead;
    EXPECT_FALSE(w.ask().ok());
    EXPECT_EQ(w.controllers.calls["stranger"], 0u);
}

TEST(Discovery, FollowsTheClusterWhileIdleAndKeepsGivenAddresses) {
    ThreeNodes w;
    EXPECT_TRUE(w.ask().ok());
    w.world.run_for(1s);
    w.controllers.listed = {"d", "e"};
    w.controllers.states["a"] = State::kDead;
    w.world.run_for(1min);
    w.controllers.states["b"] = w.controllers.states["c"] = State::kDead;
    w.world.run_for(15min);
    EXPECT_TRUE(w.ask().ok());
    w.controllers.states["d"] = w.controllers.states["e"] = State::kDead;
    EXPECT_TRUE(w.ask().error().detail().starts_with("controllers a:9090, d:9090, e:9090 could not"));
}

TEST(StoreFailover, ResumesAsSoonAsTheSuccessorServes) {
    ThreeNodes w;
    w.open_and_connect();
    w.controllers.states["a"] = State::kDead;
    w.cluster.kill_store(0);
    w.write();
    EXPECT_FALSE(w.delivers_within(100ms));
    EXPECT_EQ(w.read.size(), 5u);  // the surviving stores keep serving
    w.world.run_for(14s);
    w.move(0, 1);
    EXPECT_TRUE(w.delivers_within(100ms));
    EXPECT_EQ(w.controllers.locations_held, 1u);
}

TEST(StoreFailover, AFirstContactOutlastsTheTakeover) {
    enum class Trouble : std::uint8_t { kKilled, kFrozen, kOpening };
    for (const Trouble trouble : {Trouble::kKilled, Trouble::kFrozen, Trouble::kOpening}) {
        ThreeNodes w;
        if (trouble == Trouble::kKilled) w.cluster.kill_store(0);
        if (trouble == Trouble::kFrozen) w.cluster.frozen = {0};
        if (trouble == Trouble::kOpening) w.cluster.frozen = {0, 1, 2};
        w.after(27s, [&] {
            w.cluster.frozen = {0};
            w.move(0, 1);
            // The fake dropped the requests instead of queuing them.
            if (trouble == Trouble::kOpening) w.cluster.cut_connections();
        });
        w.open();
        w.write();
        StreamAdmin admin{w.client};
        EXPECT_TRUE(w.timed([&] { return admin.tail(w.stream); }).ok());
        EXPECT_TRUE(w.delivers_within(10s));
    }
}

TEST(StoreFailover, AFirstContactHasABound) {
    ThreeNodes w;
    w.cluster.kill_store(0);
    w.open();
    w.write();
    const Error error = w.flush().error();
    EXPECT_NE(error.detail().find("did not work for 70 s"), std::string::npos) << error.detail();
    EXPECT_LT(w.took, 72s);
}

TEST(StoreFailover, TheRetryTimeoutHolds) {
    ThreeNodes w{{.timeouts = {10s, 5s}}};
    w.open_and_connect();
    w.cluster.kill_store(0);
    w.write();
    EXPECT_FALSE(w.flush().ok());
    EXPECT_LT(w.took, 7s);
}

TEST(StoreFailover, AnIdleReaderOutlastsAnyNumberOfMoves) {
    for (const auto between : {20s, 75s}) {
        ThreeNodes w;
        w.open();
        for (std::size_t move = 0; move < 100; ++move) {
            ASSERT_TRUE(w.delivers_within(between)) << "move " << move;
            w.move(move % 3, (move + 1) % 3);
            w.cluster.cut_connections();
        }
        w.write();
        EXPECT_TRUE(w.delivers_within(1s));
    }
}

TEST(StoreFailover, LeavesAFrozenNode) {
    ThreeNodes w;
    w.open_and_connect();
    w.controllers.states["a"] = State::kSilent;
    w.cluster.frozen = {0};
    w.move(0, 1);
    w.write();
    EXPECT_TRUE(w.delivers_within(3500ms));
}

TEST(StoreFailover, DoesNotTryAFrozenStoreAgainForItsOtherSegments) {
    ThreeNodes w{{.segments = 12}};
    const auto length = [&](std::int64_t number) {
        Retry retry = w.client.segment_retry(true);
        const auto request = [&](wire::RequestId id) -> wire::Message {
            wire::GetStreamSegmentInfo info;
            info.request_id = id;
            info.segment = segment_name(w.stream, SegmentId{number});
            return info;
        };
        return w.timed(
            [&] { return w.client.pool.call(w.stream, SegmentId{number}, request, retry, 1min, Permission::kRead); });
    };
    ASSERT_TRUE(length(0).ok());
    ASSERT_TRUE(length(3).ok());
    w.cluster.frozen = {0};
    w.move(0, 1);
    EXPECT_TRUE(length(0).error().is(ErrorCode::kWrongHost));
    EXPECT_LT(w.took, 2100ms);
    EXPECT_TRUE(length(3).ok());
    EXPECT_LT(w.took, 100ms);
}

TEST(StoreFailover, ReportsWhyAStoreDoesNotServeASegment) {
    ThreeNodes w;
    const auto length = [&] {
        Retry retry = w.client.segment_retry(true);
        const auto request = [&](wire::RequestId id) -> wire::Message {
            return wire::GetStreamSegmentInfo{id, segment_name(w.stream, SegmentId{0}), ""};
        };
        return w.timed(
            [&] { return w.client.pool.call(w.stream, SegmentId{0}, request, retry, 1min, Permission::kRead); });
    };
    ASSERT_TRUE(length().ok());
    w.move(0, 1);
    const auto refused = length();
    ASSERT_FALSE(refused.ok());
    EXPECT_TRUE(refused.error().detail().ends_with(".#epoch.0: the container has moved")) << refused.error().detail();
}

TEST(StoreFailover, StaysWithAStoreThatThrottlesOrIsIdle) {
    ThreeNodes w;
    w.open_and_connect();
    const std::size_t connections = w.cluster.connections_made;
    w.world.run_for(2min);
    EXPECT_EQ(w.cluster.uri_calls, 3u);
    w.cluster.on_append = [](const FakeSegment&, const wire::Append&) { return AppendFate::kStoreSilently; };
    w.write();
    w.world.run_for(2min);
    w.cluster.release();
    EXPECT_TRUE(w.flush().ok());
    EXPECT_EQ(w.cluster.connections_made, connections);
}

TEST(StoreFailover, LeavesAControllerWithAnOutdatedMap) {
    ThreeNodes w;
    w.open_and_connect();
    w.controllers.states["a"] = State::kCutOff;
    w.move(0, 1);
    w.write();
    EXPECT_TRUE(w.delivers_within(3s));
}

TEST(StoreFailover, HeldQuestionsDoNotDelayOtherStores) {
    ThreeNodes w{{.segments = 210}};
    w.open_and_connect();
    w.cluster.kill_store(0);
    w.world.run_for(1s);
    w.move(1, 2);
    w.write();
    EXPECT_FALSE(w.delivers_within(1s));
    EXPECT_EQ(w.read.size(), 210u + 140u);
    EXPECT_EQ(w.controllers.locations_held, Locations::kAskingMax);
}

// Goal: wherever segments move and whichever controllers fail, each event arrives once and in order.
class FailoverChaos : public sim::SeededTest {};

TEST_P(FailoverChaos, DeliversEachEventOnceAndInOrder) {
    ThreeNodes w{{.seed = seed()}};
    w.open_and_connect();
    w.world.enable_rare();
    Random& random = w.world.random();
    for (int step = 0; step < 30; ++step) {
        w.controllers.states[w.controllers.listed[random.between(0, 3)]] = static_cast<State>(random.between(0, 4));
        const std::size_t from = random.between(0, 3);
        w.move(from, random.between(0, 3));
        if (random.one_in(4)) w.cluster.cut_connections();
        w.write();
        w.world.run_for(std::chrono::milliseconds{random.between(0, 4000)});
    }
    w.controllers.states["b"] = State::kServing;
    EXPECT_TRUE(w.delivers_within(15s));
}
INSTANTIATE_TEST_SUITE_P(Seeds, FailoverChaos, sim::seeds(40), sim::seed_name);

TEST(StoreFailover, AWriterSetsUpAgainWhenAnotherHasLearnedOfAMove) {
    ThreeNodes w{{.segments = 1}};
    ByteSegment writing{w.client, w.stream};
    ByteSegment reading{w.client, w.stream};
    for (ByteSegment* const one : {&writing, &reading}) EXPECT_TRUE(w.world.run([&] { return one->open(); }).ok());
    EXPECT_TRUE(w.world.run([&] { return writing.append(0, Bytes::copy_of("x")); }).ok());
    w.cluster.owners[writing.id()] = 1;
    EXPECT_TRUE(w.world.run([&] { return reading.read(0, 1024); }).ok());
    // The store throws on an append without a set-up.
    EXPECT_TRUE(w.world.run([&] { return writing.append(1, Bytes::copy_of("y")); }).ok());
    for (ByteSegment* const one : {&writing, &reading}) w.world.run([&] { return one->close(); });
}

}  // namespace
}  // namespace millrace::client::testing
