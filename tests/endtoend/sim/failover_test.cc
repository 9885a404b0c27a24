// SPDX-License-Identifier: Apache-2.0
//
// Injects one fault at a time into a simulated cluster. Unlike a seed's random faults, these are permanent, so the
// cluster must recover on its own. Times are simulated.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "common/sim/probes.h"
#include "segmentstore/log/ledger/log_record_format.h"
#include "tests/endtoend/sim/nodes_fixture.h"

namespace millrace::testing {
namespace {

using namespace std::chrono_literals;
using ::testing::ElementsAre;
using ::testing::HasSubstr;

class Failover : public NodesFixture {
protected:
    // The simulated ensemble looks for silent sessions twice per timeout.
    static constexpr auto kFailoverTime = SimNodes::kSessionTimeout * 3 / 2 + 3s;

    void start(SimNodes::Options options = {}, std::uint32_t running = 3) {
        start_with({.min_segments = kSegments}, std::move(options), running);
        ASSERT_TRUE(writes_within(1s));
        world_.run_for(1s);
    }
    std::vector<std::uint32_t> loads() const {
        std::vector<std::uint32_t> all;
        for (const cluster::Status::Node& node : nodes_->status().nodes) all.push_back(node.containers);
        return all;
    }
    std::vector<cluster::NodeId> assigned() const { return nodes_->state().map.assigned; }
    SegmentId segment_on(const std::string& host) const {
        SegmentId segment;
        while (nodes_->store_of(segment_name(stream_, segment)).host != host) ++segment.value;
        return segment;
    }
    // Looks up the segment's store, asking the controller on `host` first.
    std::string address_from(const std::string& host, SegmentId segment) {
        return world_.run([&]() -> Task<std::string> {
            const Endpoint address{host, SimNodes::kControllerPort};
            client::ControllerClient controller{runtime_, rpc_, {address}, 1min};
            const Result<Endpoint> store = co_await controller.segment_endpoint(stream_, segment);
            co_await controller.close();
            co_return store ? store->host : store.error().detail();
        });
    }
    void cut_from_bookies(const std::string& host) {
        for (const char* bookie : {"bookie1", "bookie2", "bookie3"}) world_.network().partition(host, bookie);
    }
    // Changes the record of log 0 as another node's claim does, and returns the new epoch.
    OwnerEpoch claim_first_log() {
        const std::string path = "/cluster/logs/0/0";
        const metadata::Node node = world_.run([&] { return nodes_->zookeeper().get(path); }).value();
        ledger::StoredRecord claimed = ledger::decode_record(ContainerId{0}, node.value).value();
        claimed.record.epoch = next(claimed.record.epoch);
        claimed.record.owner = "another node";
        const std::string value = ledger::encode_record(ContainerId{0}, claimed);
        EXPECT_TRUE(world_.run([&] { return nodes_->zookeeper().set(path, value, node.stat.version); }).ok());
        return claimed.record.epoch;
    }
    bool has_intent() const {
        return std::ranges::any_of(nodes_->metadata_paths(), [](const std::string& path) {
            return path.starts_with("/controller/intents/") && path.find('+') != std::string::npos;
        });
    }
};

TEST_F(Failover, TheLeaderDiesWithItsBookieAndReturns) {
    start();
    EXPECT_THAT(loads(), ElementsAre(2, 2, 2));
    EXPECT_EQ(nodes_->status().leader, 1u);
    nodes_->kill(1);
    nodes_->bookie(1).stop();
    EXPECT_TRUE(writes_within(kFailoverTime));
    EXPECT_THAT(loads(), ElementsAre(0, 3, 3));
    EXPECT_EQ(nodes_->status().nodes[0].state, cluster::NodeState::kGone);
    EXPECT_EQ(nodes_->status().leader, 2u);
    EXPECT_EQ(nodes_->status().under_replicated, 6u);

    // A quicker restart would get its containers back at once.
    world_.run_for(SimNodes::kSessionTimeout);
    nodes_->bookie(1).start();
    nodes_->start(1);
    world_.run_for(55s);
    EXPECT_THAT(loads(), ElementsAre(0, 3, 3));
    EXPECT_EQ(nodes_->status().under_replicated, 0u);
    EXPECT_TRUE(within(10s, [this] { return nodes_->at_rest(); }));
    EXPECT_TRUE(writes_within(1s));
    EXPECT_EQ(nodes_->status().leader, 2u);
}

TEST_F(Failover, ATakeoverSucceedsWhileEachFreshReadOfZooKeeperTakesOverASecond) {
    start();
    metadata::SimulatedOptions& zookeeper = nodes_->ensemble().options();
    const metadata::SimulatedOptions quick = zookeeper;
    zookeeper.latency_min = 260ms;
    zookeeper.latency_max = 261ms;
    const MonotonicTime began = world_.now();
    const auto read = [&] { return nodes_->zookeeper().stat("/cluster", {.freshness = metadata::Freshness::kLatest}); };
    EXPECT_TRUE(world_.run(read).ok());
    EXPECT_GT(world_.now() - began, 1s);
    nodes_->kill(3);
    EXPECT_TRUE(writes_within(1min));
    zookeeper = quick;
}

TEST_F(Failover, AQuickRestartOrALostSessionMovesNothing) {
    start();
    const std::vector<cluster::NodeId> before = assigned();
    // The simulator may hide a death from a peer for five seconds, while a kernel resets the connections at once.
    world_.network().cut("client", "node1");
    nodes_->kill(1);
    nodes_->start(1);
    EXPECT_TRUE(writes_within(2s));
    for (const std::uint32_t node : {1, 2, 3}) {
        nodes_->expire_session(node);
        EXPECT_TRUE(writes_within(100ms));
        EXPECT_FALSE(within(20s, [&] { return assigned() != before; }));
    }
    EXPECT_TRUE(nodes_->at_rest());
}

TEST_F(Failover, AnOutageOfZooKeeperStopsNoWriterAndMovesNothing) {
    start();
    const std::vector<cluster::NodeId> before = assigned();
    const SegmentId segment = segment_on("node2");
    for (const std::uint32_t node : {1, 2, 3}) nodes_->cut_from_zookeeper(node, 1min + node * 1500ms);
    world_.run_for(30s);
    EXPECT_TRUE(writes_within(100ms));
    EXPECT_EQ(writer_->stats().reconnects, 0u);
    EXPECT_EQ(address_from("node1", segment), "node2");
    EXPECT_FALSE(within(1min, [&] { return assigned() != before; }));
    EXPECT_TRUE(nodes_->at_rest());
}

// Another node has claimed the log, but the map names the old owner. This happens when the leader undoes a move.
TEST_F(Failover, AnIdleContainerReopensALogThatItHasLost) {
    start();
    const OwnerEpoch claimed = claim_first_log();
    // Stop a bookie, so that the old owner has to use its log record and discovers the claim.
    nodes_->bookie(1).stop();
    EXPECT_TRUE(within(1min, [&] { return nodes_->log_record(ContainerId{0})->epoch > claimed; }));
    EXPECT_TRUE(writes_within(kFailoverTime));
}

TEST_F(Failover, AnIdleContainerNoticesALostLogWithoutAnyFault) {
    start();
    delete_stream();
    // Tiering uses the record too, so it must have come to rest.
    world_.run_for(30min);
    const OwnerEpoch claimed = claim_first_log();
    EXPECT_TRUE(within(segmentstore::ClusterStore::kOwnerCheckEvery + 5s,
                       [&] { return nodes_->log_record(ContainerId{0})->epoch > claimed; }));
}

TEST_F(Failover, GetUriWaitsForTheSuccessor) {
    start();
    const SegmentId segment = segment_on("node3");
    nodes_->kill(3);
    const std::string answer = address_from("node1", segment);
    EXPECT_NE(answer, "node3");
    EXPECT_EQ(answer, nodes_->store_of(segment_name(stream_, segment)).host);
}

TEST_F(Failover, AWriterThatStartsDuringAFailoverSucceeds) {
    start();
    nodes_->kill(1);
    open_writer();
    EXPECT_TRUE(writes_within(kFailoverTime));
}

TEST_F(Failover, AFrozenNodeIsReplacedAndFencesNobodyWhenItWakes) {
    start();
    nodes_->machine(1).pause();
    EXPECT_TRUE(writes_within(20s));
    const std::uint64_t reconnects = writer_->stats().reconnects;
    nodes_->machine(1).resume();
    world_.run_for(20s);
    EXPECT_TRUE(nodes_->state().member(1)->containers.serving.empty());
    EXPECT_TRUE(writes_within(100ms));
    EXPECT_EQ(writer_->stats().reconnects, reconnects);
}

TEST_F(Failover, ANodeWithoutZooKeeperSendsItsClientsToTheSuccessor) {
    start();
    const SegmentId segment = segment_on("node1");
    nodes_->cut_from_zookeeper(1, 2min);
    world_.run_for(kFailoverTime);
    EXPECT_TRUE(writes_within(4s));
    EXPECT_EQ(address_from("node1", segment), nodes_->store_of(segment_name(stream_, segment)).host);
}

TEST_F(Failover, ANodeWithoutBookiesGivesItsContainersUp) {
    start();
    cut_from_bookies("node2");
    EXPECT_TRUE(writes_within(25s));
    // Rebalancing offers containers to node 2 again. Their current owners must not be disturbed.
    for (int round = 0; round < 60; ++round) {
        world_.run_for(5s);
        ASSERT_TRUE(writes_within(100ms));
    }
    EXPECT_THAT(loads(), ElementsAre(3, 0, 3));
}

TEST_F(Failover, ANodeThatOnlyClientsReachDisconnectsThem) {
    start();
    nodes_->cut_from_zookeeper(1, 2min);
    cut_from_bookies("node1");
    for (const char* other : {"node2", "node3"}) world_.network().partition("node1", other);
    EXPECT_TRUE(writes_within(40s));
    EXPECT_TRUE(within(20s, [] { return sim::probe_count("cluster.node_is_isolated") > 0; }));
}

TEST_F(Failover, ANodeWithoutTheStorageTakesNothingOver) {
    start();
    nodes_->set_mount(2, SimNodes::Mount::kMissing);
    nodes_->kill(3);
    EXPECT_TRUE(writes_within(kFailoverTime));
    EXPECT_THAT(loads(), ElementsAre(4, 2, 0));
    EXPECT_THAT(nodes_->health(2), HasSubstr("not mounted"));
    EXPECT_TRUE(within(6min, [this] { return loads()[0] == 6; }));
}

TEST_F(Failover, ALeaderWhoseStorageHangsTakesNothingOverAndResignsAtItsEnd) {
    start();
    nodes_->set_mount(1, SimNodes::Mount::kHangs);
    world_.run_for(15s);
    nodes_->kill(3);
    EXPECT_TRUE(writes_within(kFailoverTime));
    nodes_->terminate(1);
    EXPECT_TRUE(within(10s, [this] { return nodes_->state().leader() == 2; }));
    EXPECT_TRUE(writes_within(1s));
}

TEST_F(Failover, ANodeInACrashLoopLosesItsContainers) {
    start();
    for (int crash = 0; crash < 4; ++crash) {
        const metadata::ChangeId before = nodes_->state().member(3)->stat.created;
        // The node is back before its peers could evict it.
        nodes_->kill(3);
        nodes_->start(3);
        ASSERT_TRUE(within(1s, [&] { return nodes_->state().member(3)->stat.created != before; }));
        world_.run_for(1s);
    }
    EXPECT_THAT(loads(), ElementsAre(3, 3, 0));
    EXPECT_TRUE(within(70s, [this] { return nodes_->at_rest(); }));
}

TEST_F(Failover, AFrozenControllerDoesNotSealTheNextStreamOfTheSameName) {
    start({.machines = {{.store = false}, {.store = false}, {.controller = false}}});
    nodes_->keep_sessions();
    nodes_->machine(1).pause();
    ASSERT_TRUE(world_.run([this] { return admin_->seal(stream_); }).ok());
    ASSERT_TRUE(world_.run([this] { return admin_->remove(stream_); }).ok());
    ASSERT_TRUE(world_.run([this] { return admin_->create_stream(stream_, {}); }).ok());
    open_writer();
    nodes_->machine(1).resume();
    world_.run_for(5s);
    EXPECT_TRUE(writes_within(1s));
}

TEST_F(Failover, TwoDeadMachinesStopWritesUntilOneReturns) {
    start();
    for (const std::uint32_t number : {1, 2}) {
        nodes_->kill(number);
        nodes_->bookie(number).stop();
    }
    EXPECT_FALSE(writes_within(2min));
    EXPECT_EQ(acknowledged_, kSegments);
    nodes_->bookie(2).start();
    nodes_->start(2);
    EXPECT_TRUE(writes_within(10s));
}

TEST_F(Failover, ANodeThatEndsInOrderPassesItsContainersOnFirst) {
    start();
    nodes_->terminate(1);
    EXPECT_TRUE(writes_within(1s));
    EXPECT_TRUE(within(1s, [this] { return loads() == std::vector<std::uint32_t>{0, 3, 3}; }));
    EXPECT_TRUE(writes_within(1s));
    EXPECT_TRUE(within(10s, [this] { return !nodes_->runs(1); }));
}

// The only controller is the leader for certain, and its node would wait a minute for successors that nobody chooses.
TEST_F(Failover, ANodeThatEndsWithoutItsControllerDoesNotLead) {
    start({.machines = {{}, {.controller = false}, {.controller = false}}});
    // A call that waits for node 3 delays the controller's restart in a new session.
    nodes_->machine(3).pause();
    world_.spawn_on(client_host_, [this, segment = segment_on("node3")]() -> Task<void> {
        client::ControllerClient controller{runtime_, rpc_, nodes_->controllers(), 1s};
        (void)co_await controller.segment_endpoint(stream_, segment);
        co_await controller.close();
    });
    world_.run_for(20ms);
    const cluster::View& view = nodes_->node(1)->view();
    const auto old_session = view.session();
    nodes_->expire_session(1);
    ASSERT_TRUE(within(1s, [&] { return view.session() != old_session && view.is_registered_here(1); }));
    nodes_->terminate(1);
    nodes_->machine(3).resume();
    EXPECT_TRUE(within(1s, [this] { return nodes_->state().member(1) && !nodes_->state().member(1)->controller; }));
    EXPECT_TRUE(within(10s, [this] { return !nodes_->runs(1); }));
}

// The call waits for a failover, which needs the next controller, which starts only after the calls of the last.
TEST_F(Failover, ACallThatWaitsForAStoreDoesNotKeepTheLeaderFromRestarting) {
    start({.machines = {{}, {.controller = false}, {.controller = false}}});
    const Position tail = world_.run([this] { return admin_->tail(stream_); }).value();
    nodes_->machine(3).pause();
    const auto has_ended = std::make_shared<bool>(false);
    world_.spawn_on(client_host_, [this, tail, has_ended]() -> Task<void> {
        (void)co_await client_->controller.truncate(stream_, tail.offsets);
        *has_ended = true;
    });
    world_.run_for(100ms);
    ASSERT_FALSE(*has_ended);
    nodes_->expire_session(1);
    EXPECT_TRUE(within(kFailoverTime, [this] { return std::ranges::count(assigned(), 3u) == 0; }));
    nodes_->machine(3).resume();
    EXPECT_TRUE(within(5min, [has_ended] { return *has_ended; }));
}

TEST_F(Failover, TheLeaderFinishesTheWorkflowOfADeadController) {
    start({.machines = {{.store = false}, {.store = false}, {.controller = false}}});
    // Node 2 leads from now on, and the client stays with node 1.
    nodes_->expire_session(1);
    world_.run_for(5s);
    world_.network().partition("node1", "node3");
    const client::SegmentRange first =
        world_.run([this] { return client_->controller.current_segments(stream_, {10s, 0s}); })->front();
    ASSERT_TRUE(world_.run([&] { return client_->controller.start_scale(stream_, {first.id}, {first.range}); }).ok());
    world_.run_for(5s);
    ASSERT_TRUE(has_intent());
    nodes_->kill(1);
    world_.run_for(kFailoverTime);
    EXPECT_FALSE(has_intent());
    EXPECT_TRUE(writes_within(5s));
}

TEST_F(Failover, TheNextLeaderRunsRetention) {
    start();
    nodes_->kill(1);
    StreamConfig config{.min_segments = kSegments};
    config.retention = {.by = RetentionPolicy::By::kMilliseconds, .least = 1000};
    ASSERT_TRUE(world_.run([&] { return admin_->update_configuration(stream_, config); }).ok());
    world_.run_for(5min);
    EXPECT_EQ(world_.run([this] { return admin_->head(stream_); })->offsets,
              world_.run([this] { return admin_->tail(stream_); })->offsets);
}

TEST_F(Failover, ASecondProcessWithTheSameIdWaits) {
    start({.machines = {{}, {}, {}, {.id = 2}}});
    nodes_->start(4);
    world_.run_for(1min);
    EXPECT_THAT(nodes_->health(4), HasSubstr("another process is registered as node 2, at node2:9090"));
    EXPECT_TRUE(writes_within(100ms));
    EXPECT_EQ(writer_->stats().reconnects, 0u);
    nodes_->kill(2);
    EXPECT_TRUE(writes_within(kFailoverTime));
    EXPECT_EQ(nodes_->status().nodes[1].address.host, "node4");
}

TEST_F(Failover, TheLeaderRebuildsADamagedMapWithoutMovingAnything) {
    start();
    const std::vector<cluster::NodeId> before = assigned();
    const std::string path{cluster::kMapPath};
    ASSERT_TRUE(world_.run([&] { return nodes_->zookeeper().set(path, "nonsense", metadata::kAnyVersion); }).ok());
    ASSERT_TRUE(world_.run([&] { return nodes_->zookeeper().create("/cluster/nodes/stranger", "nonsense"); }).ok());
    world_.run_for(5s);
    EXPECT_EQ(assigned(), before);
    EXPECT_TRUE(writes_within(100ms));
}

TEST_F(Failover, HundredsOfContainersFailOverTogether) {
    nodes_.emplace(world_, SimNodes::Options{.containers = 400});
    nodes_->start();
    world_.run_for(20s);
    ASSERT_TRUE(nodes_->at_rest());
    nodes_->kill(2);
    world_.run_for(kFailoverTime);
    EXPECT_THAT(loads(), ElementsAre(200, 0, 200));
}

}  // namespace
}  // namespace millrace::testing
