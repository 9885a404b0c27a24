// SPDX-License-Identifier: Apache-2.0
//
// Planned moves in a simulated cluster, under a steady writer. Times are simulated.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <random>

#include <tuple>

#include "client/segment/segment_link.h"
#include "common/cluster/levels.h"
#include "common/telemetry/log.h"
#include "proto/records/cluster.pb.h"
#include "server/node/cluster_operator.h"
#include "tests/endtoend/sim/nodes_fixture.h"

namespace millrace::testing {
namespace {

using namespace std::chrono_literals;
using cluster::NodeId;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using enum cluster::Change::Kind;

class Moves : public NodesFixture {
protected:
    // Enough segments that every container gets one.
    static constexpr int kSegments = 32;
    static constexpr std::int64_t kEventHeaderBytes = 8;

    void start(SimNodes::Options options = {}) {
        log_line::set_level(log_line::Level::kError);
        start_with({.min_segments = kSegments}, std::move(options));
        world_.spawn_on(client_host_, [this] { return write_steadily(); }, "writer");
        world_.run_for(1s);
    }
    // The node stays registered, because its session lasts and it answers its peers. But it follows no change.
    void freeze(NodeId node, std::chrono::seconds time) {
        nodes_->keep_sessions();
        nodes_->cut_from_zookeeper(node, time);
    }

    void write(int segment, std::size_t bytes) {
        ++outstanding_;
        written_bytes_ += kEventHeaderBytes + static_cast<std::int64_t>(bytes);
        const auto acknowledged = [this, began = world_.now()](const Result<void>& outcome) {
            EXPECT_TRUE(outcome.ok());
            longest_wait_ = std::max<std::chrono::nanoseconds>(longest_wait_, world_.now() - began);
            --outstanding_;
        };
        // The tests measure stored bytes, so the event must not shrink.
        std::string event(bytes, 0);
        std::ranges::generate(event, [this] { return static_cast<char>(noise_()); });
        EXPECT_TRUE(writer_->write((segment + 0.5) / kSegments, std::move(event), acknowledged).ok());
    }
    Task<void> write_steadily() {
        for (int segment = 0; !stop_writing_; segment = (segment + 1) % kSegments) {
            write(segment, 10);
            co_await sleep_for(runtime_.clock, 10ms);
        }
    }
    // Every event must be acknowledged, and stored once.
    void TearDown() override {
        world_.run_for(500ms);
        stop_writing_ = true;
        world_.run_for(100ms);
        EXPECT_TRUE(within(1min, [this] { return outstanding_ == 0; }));
        const Result<Position> tail = world_.run([this] { return admin_->tail(stream_); });
        std::int64_t stored = 0;
        for (const auto& [segment, offset] : tail.value().offsets) stored += offset;
        EXPECT_EQ(stored, written_bytes_);
        NodesFixture::TearDown();
    }
    // Includes the events that are still waiting.
    std::int64_t longest_wait_ms() {
        world_.run_for(3s);
        return std::chrono::ceil<std::chrono::milliseconds>(longest_wait_).count();
    }

    static std::string outcome_of(const Result<cluster::Status>& status) {
        return status ? "done" : status.error().detail();
    }
    std::string change(cluster::Change change) {
        return outcome_of(world_.run([&] { return operator_.change(change); }));
    }
    std::string wait_healthy(std::chrono::seconds limit = 5min) {
        return outcome_of(world_.run([&] { return operator_.wait_healthy(Deadline::after(runtime_.clock, limit)); }));
    }

    int segment_on(NodeId node) const {
        int segment = 0;
        while (nodes_->state().map.assigned[container(segment).number()] != node) ++segment;
        return segment;
    }
    std::string name_of(int segment) const { return segment_name(stream_, SegmentId{segment}); }
    ContainerId container(int segment) const { return container_of(name_of(segment), nodes_->state().containers()); }
    const cluster::ContainerReport& report_of(NodeId node) const { return nodes_->state().member(node)->containers; }
    bool is_on(ContainerId id, NodeId node) const {
        return nodes_->state().is_in_place(id) && nodes_->state().assignee(id)->id == node;
    }
    std::vector<std::uint32_t> loads() const {
        std::vector<std::uint32_t> all;
        for (const cluster::Status::Node& node : nodes_->status().nodes) all.push_back(node.containers);
        return all;
    }
    void restart(NodeId node) {
        nodes_->terminate(node);
        ASSERT_TRUE(within(30s, [&] { return !nodes_->runs(node); }));
        nodes_->start(node);
    }

    std::string waited_for_;
    server::ClusterOperator operator_{runtime_.clock,
                                      [this](std::string method, std::string request) {
                                          return client_->controller.call(std::move(method), std::move(request));
                                      },
                                      [this](const std::string& reasons) { waited_for_ += reasons + "\n"; }};
    bool stop_writing_ = false;
    int outstanding_ = 0;
    std::int64_t written_bytes_ = 0;
    std::mt19937 noise_;
    std::chrono::nanoseconds longest_wait_{};
};

TEST_F(Moves, ARollingRestartHardlyPausesAWriter) {
    start();
    for (const NodeId node : {1, 2, 3}) {
        restart(node);
        ASSERT_EQ(wait_healthy(), "done");
    }
    EXPECT_LT(longest_wait_ms(), 300);
}

TEST_F(Moves, ARollingRestartWithBuiltInBookiesHardlyPausesAWriter) {
    start({.log = cluster::LogKind::kBuiltIn});
    for (const NodeId node : {1, 2, 3}) {
        restart(node);
        ASSERT_EQ(wait_healthy(30s), "done");
        // Otherwise the next restart would leave events with one copy.
        for (std::uint32_t number = 0; number < nodes_->state().containers(); ++number) {
            const ledger::LogRecord record = nodes_->log_record(ContainerId{number}).value();
            for (const auto& ledger : record.ledgers) EXPECT_EQ(ledger.members.size(), 3u) << number;
        }
    }
    EXPECT_LT(longest_wait_ms(), 300);
}

TEST_F(Moves, ADrainedNodeEmptiesItsBookieOnceAnotherHasJoined) {
    start({.machines = std::vector<SimNodes::Roles>(4), .log = cluster::LogKind::kBuiltIn});
    ASSERT_EQ(change({kDrain, 1}), "done");
    ASSERT_EQ(wait_healthy(30s), "done");
    EXPECT_FALSE(nodes_->built_in(1)->ledgers().empty());
    nodes_->start(4);
    world_.run_for(1s);
    ASSERT_EQ(wait_healthy(), "done");
    EXPECT_TRUE(nodes_->built_in(1)->ledgers().empty());
    EXPECT_LT(longest_wait_ms(), 300);
}

TEST_F(Moves, TheSuccessorDoesNotReplayALongLog) {
    start();
    const int segment = segment_on(2);
    const ContainerId id = container(segment);
    // With more, the small cache of a simulated node would start the tiering.
    for (int count = 0; count < 3; ++count) {
        world_.run([&]() -> Task<void> { co_return write(segment, 512 * 1024); });
        world_.run_for(200ms);
    }
    const auto tiered = [this] {
        std::size_t sum = 0;
        for (const auto& [name, bytes] : nodes_->storage().objects()) sum += bytes.size();
        return sum;
    };
    ASSERT_LT(tiered(), 512u * 1024);
    const log::Index first_needed = nodes_->log_record(id)->first_needed;
    ASSERT_EQ(change({kMove, 3, id}), "done");
    ASSERT_TRUE(within(30s, [&] { return report_of(2).released.contains(id); }));
    EXPECT_GE(tiered(), 3u * 512 * 1024);
    EXPECT_GT(nodes_->log_record(id)->first_needed, first_needed) << "the log still has the large events";
    EXPECT_TRUE(within(30s, [&] { return is_on(id, 3); }));
    EXPECT_LT(longest_wait_ms(), 300);
}

TEST_F(Moves, IdleWritersAndWaitingReadersAreRedirectedAtOnce) {
    start();
    stop_writing_ = true;
    world_.run_for(1s);
    const int segment = segment_on(2);
    const ContainerId id = container(segment);
    const Endpoint store = nodes_->store_of(name_of(segment));
    const auto link = world_.run([&] { return client::SegmentLink::open(runtime_, store, Deadline::never()); }).value();
    const auto tail = world_.run([this] { return admin_->tail(stream_); }).value();
    std::vector<wire::RequestId> redirected;
    world_.spawn_on(
        client_host_,
        [&]() -> Task<void> {
            link->send(wire::SetupAppend{1, WriterId{}, name_of(segment), ""});
            wire::ReadSegment read;
            read.segment = name_of(segment);
            read.offset = tail.offsets.at(SegmentId{segment});
            read.request_id = 2;
            link->send(read);
            for (auto replies = co_await link->receive(); replies; replies = co_await link->receive()) {
                for (const wire::Message& reply : *replies) {
                    const auto* const wrong = std::get_if<wire::WrongHost>(&reply);
                    if (wrong != nullptr) redirected.push_back(wrong->request_id);
                }
            }
        },
        "idle client");
    world_.run_for(100ms);
    EXPECT_EQ(change({kMove, 3, id}), "done");
    EXPECT_TRUE(within(5s, [&] { return is_on(id, 3); }));
    world_.run_for(50ms);
    EXPECT_THAT(redirected, ::testing::UnorderedElementsAre(1, 2));
    world_.run([&] { return link->close(); });
    world_.run_for(50ms);
}

TEST_F(Moves, TheOwnerServesOnWhileItsSuccessorIsFrozen) {
    start();
    ASSERT_EQ(change({kDrain, 3}), "done");
    ASSERT_EQ(wait_healthy(), "done");
    const ContainerId id = container(segment_on(2));
    ASSERT_EQ(change({kUndrain, 3}), "done");
    ASSERT_EQ(change({kMove, 3, id}), "done");
    ASSERT_TRUE(within(1s, [&] { return report_of(3).awaited.contains(id); }));
    freeze(3, 20s);
    world_.run_for(19s);
    EXPECT_TRUE(report_of(2).serving.contains(id));
    EXPECT_LT(outstanding_, 3);
    EXPECT_TRUE(within(10s, [&] { return is_on(id, 3); }));
    EXPECT_LT(longest_wait_ms(), 2500);
}

TEST_F(Moves, AMoveCanBeTakenBackWhileTheOwnerHoldsRequests) {
    start();
    const ContainerId id = container(segment_on(2));
    ASSERT_EQ(change({kMove, 3, id}), "done");
    ASSERT_TRUE(within(5s, [&] { return report_of(2).released.contains(id); }));
    ASSERT_EQ(change({kMove, 2, id}), "done");
    EXPECT_EQ(wait_healthy(), "done");
    EXPECT_TRUE(is_on(id, 2));
    EXPECT_LT(longest_wait_ms(), 3000);
}

TEST_F(Moves, PinsAndDrainsOutlastRestarts) {
    start({.rebalance_after = 5s});
    const ContainerId id = container(segment_on(1));
    ASSERT_EQ(change({kMove, 2, id}), "done");
    ASSERT_EQ(change({kDrain, 3}), "done");
    for (const NodeId node : {1, 2, 3}) {
        ASSERT_EQ(wait_healthy(), "done");
        restart(node);
    }
    world_.run_for(10s);
    EXPECT_THAT(loads(), ElementsAre(3, 3, 0));
    EXPECT_TRUE(is_on(id, 2));
    ASSERT_EQ(change({kUndrain, 3}), "done");
    EXPECT_TRUE(within(5s, [this] { return nodes_->at_rest(); }));
    EXPECT_TRUE(is_on(id, 2));
    EXPECT_LT(longest_wait_ms(), 300);
}

TEST_F(Moves, AFourthNodeReplacesTheFirst) {
    start({.machines = std::vector<SimNodes::Roles>(4), .containers = 8});
    nodes_->start(4);
    EXPECT_TRUE(within(5s, [this] { return loads() == std::vector<std::uint32_t>{2, 2, 2, 2}; }));
    nodes_->terminate(1);
    EXPECT_THAT(wait_healthy(10s), HasSubstr("node 1 is gone"));
    EXPECT_EQ(change({kRemove, 1}), "done");
    EXPECT_EQ(wait_healthy(), "done");
    EXPECT_THAT(loads(), ::testing::UnorderedElementsAre(2, 3, 3));
    EXPECT_LT(longest_wait_ms(), 300);
}

TEST_F(Moves, TheRegistrationOfAFrozenNodeIsNoSignOfHealth) {
    start();
    freeze(3, 15s);
    EXPECT_EQ(wait_healthy(10s), "the time is up: node 3 has not answered");
    EXPECT_EQ(wait_healthy(), "done");
    EXPECT_EQ(waited_for_.substr(0, waited_for_.find('\n')), "node 3 has not answered");
}

TEST_F(Moves, AClusterOfTheOldestLevelHandsOverAndFinishesItsUpgrade) {
    start();
    set_level(kOldestLevel);
    restart(2);
    EXPECT_EQ(wait_healthy(), "done");
    EXPECT_EQ(nodes_->state().settings.level, kOldestLevel);
    EXPECT_EQ(change({kFinishUpgrade}), "done");
    EXPECT_EQ(nodes_->state().settings.level, kNewestLevel);
    EXPECT_EQ(change({kDrain, 3}), "done");
    EXPECT_LT(longest_wait_ms(), 300);
}

// Node 1 leads, and a container moves from node 2 to node 3.
enum class Step : std::uint8_t { kAssigned, kAwaited, kReleased, kTakingOver, kInPlace };
class InterruptedMove : public Moves, public ::testing::WithParamInterface<std::tuple<Step, NodeId>> {};

TEST_P(InterruptedMove, LosesNothingWhenANodeDies) {
    const auto [step, victim] = GetParam();
    start({.rebalance_after = 5s});
    const ContainerId id = container(segment_on(2));
    ASSERT_EQ(change({kMove, 3, id}), "done");
    if (step >= Step::kAwaited) ASSERT_TRUE(within(5s, [&] { return report_of(3).awaited.contains(id); }));
    if (step >= Step::kReleased) ASSERT_TRUE(within(5s, [&] { return report_of(2).released.contains(id); }));
    if (step >= Step::kTakingOver) ASSERT_TRUE(within(5s, [&] { return !report_of(3).awaited.contains(id); }));
    if (step >= Step::kInPlace) ASSERT_TRUE(within(5s, [&] { return is_on(id, 3); }));
    nodes_->kill(victim);
    world_.run_for(3 * SimNodes::kSessionTimeout);
    EXPECT_TRUE(nodes_->serving()) << nodes_->describe();
    EXPECT_LT(outstanding_, 3);
    nodes_->start(victim);
    EXPECT_TRUE(within(30s, [&] { return is_on(id, 3) && nodes_->at_rest(); }));
}

INSTANTIATE_TEST_SUITE_P(EachStep, InterruptedMove,
                         ::testing::Combine(::testing::Values(Step::kAssigned, Step::kAwaited, Step::kReleased,
                                                              Step::kTakingOver, Step::kInPlace),
                                            ::testing::Values(1u, 2u, 3u)));

}  // namespace
}  // namespace millrace::testing
