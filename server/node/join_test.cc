// SPDX-License-Identifier: Apache-2.0
//
// How nodes find each other and agree, on a simulated ensemble.
#include "server/node/join.h"

#include <gtest/gtest.h>

#include "common/metadata/testing/simulated_ensemble.h"
#include "common/sim/world.h"

namespace millrace::server {
namespace {

using std::chrono::seconds;

struct TestNode {
    TestNode(sim::World& world, metadata::SimulatedEnsemble& ensemble, std::string name)
        : TestNode{world.add_node(name), ensemble} {}
    TestNode(sim::Node& its_machine, metadata::SimulatedEnsemble& ensemble)
        : machine{its_machine},
          sessions{
              machine.runtime(), "ZooKeeper",
              [&ensemble,
               this](std::shared_ptr<metadata::Opening>) -> Task<Result<std::shared_ptr<metadata::EnsembleStore>>> {
                  MR_CO_TRY(std::shared_ptr<metadata::EnsembleStore> store, co_await ensemble.open(machine.runtime()));
                  co_return store;
              }} {}

    sim::Node& machine;
    metadata::KeptSessions sessions;
};

class ClusterTest : public testing::Test {
protected:
    ClusterTest() {
        world_.run([this]() -> Task<void> {
            for (TestNode* node : {&a_, &b_}) EXPECT_TRUE((co_await node->sessions.start()).ok());
        });
    }
    ~ClusterTest() override {
        world_.run([this]() -> Task<void> {
            for (TestNode* node : {&a_, &b_}) co_await node->sessions.close();
        });
    }

    static ClusterRequest request() {
        return {.place = "zk:2181/m", .data_directory = "/data", .identity = std::nullopt, .storage_root = "/shared"};
    }
    // The cluster's id, or the reason why the node cannot join.
    std::string answer(TestNode& node, ClusterRequest request) {
        return world_.run([&]() -> Task<std::string> {
            const Result<Cluster> cluster = co_await join_cluster(node.machine.runtime(), node.sessions, request);
            co_return cluster ? to_hex(cluster->id()) : cluster.error().detail();
        });
    }

    sim::World world_{1};
    metadata::SimulatedEnsemble ensemble_{world_.executor(), world_.clock(), world_.fork_seed(), {.heartbeats = true}};
    TestNode a_{world_, ensemble_, "a"};
    TestNode b_{world_, ensemble_, "b"};
};

TEST_F(ClusterTest, AFaultyEnsembleStopsOnlyTheCreation) {
    ClusterRequest doubting = request();
    doubting.admit_new = []() -> Task<Result<void>> { co_return Error{ErrorCode::kFailedPrecondition, "faulty"}; };
    EXPECT_EQ(answer(a_, doubting), "faulty");
    EXPECT_EQ(ensemble_.peek("/cluster"), nullptr);
    const std::string id = answer(a_, request());
    EXPECT_EQ(answer(a_, doubting), id);
}

TEST_F(ClusterTest, TheFirstNodeMakesWhatOthersJoin) {
    const std::string id = answer(a_, request());
    EXPECT_EQ(id.size(), 32u) << id;
    EXPECT_EQ(answer(a_, request()), id);
    EXPECT_NE(ensemble_.peek("/bookkeeper/available/readonly"), nullptr);
    EXPECT_EQ(ensemble_.peek("/bookkeeper/INSTANCEID")->value.size(), 36u);

    ClusterRequest other = request();
    other.containers = 8;
    other.containers_given = true;
    EXPECT_EQ(
        answer(a_, other),
        "the cluster at zk:2181/m was made with --containers 16, which cannot change; this node has --containers 8");
    other = request();
    other.identity = NodeIdentity{.node = 1};
    EXPECT_NE(answer(a_, other).find("'/data' does not belong to the cluster"), std::string::npos);
    // This machine has not mounted the storage.
    EXPECT_NE(answer(b_, request()).find("/shared"), std::string::npos);
}

TEST_F(ClusterTest, TwoClustersNeverShareAStorage) {
    EXPECT_EQ(answer(a_, request()).size(), 32u);
    // As if the first cluster were in another place. Its storage has no events yet.
    world_.run([this]() -> Task<void> { EXPECT_TRUE((co_await a_.sessions.current()->remove("/cluster")).ok()); });
    ClusterRequest other = request();
    other.place = "zk:2181/other";
    EXPECT_NE(answer(a_, other).find("'/shared' is the long-term storage of another cluster"), std::string::npos);
    // A node that was interrupted while it made the cluster can do it again.
    EXPECT_EQ(answer(a_, request()).size(), 32u);
}

TEST_F(ClusterTest, MakesTheClusterAlthoughZooKeeperIsAwayMeanwhile) {
    ensemble_.options().session_timeout = std::chrono::hours{1};
    std::optional<Result<Cluster>> joined;
    world_.spawn(
        [&]() -> Task<void> { joined.emplace(co_await join_cluster(a_.machine.runtime(), a_.sessions, request())); });
    ASSERT_TRUE(world_.run_until([&] { return ensemble_.peek("/forming") != nullptr; }, seconds{5}));
    ensemble_.disconnect(a_.sessions.current()->session(), seconds{30});
    ASSERT_TRUE(world_.run_until([&] { return joined.has_value(); }, seconds{60}));
    EXPECT_TRUE(joined->ok()) << joined->error().to_string();
}

TEST_F(ClusterTest, RefusesToMakeAClusterWhereOneIsMissing) {
    ClusterRequest again = request();
    again.identity = NodeIdentity{.node = 1};
    EXPECT_NE(answer(a_, again).find("Check the path in --zookeeper"), std::string::npos);
    EXPECT_EQ(ensemble_.peek("/cluster"), nullptr);
}

TEST_F(ClusterTest, RefusesAnotherLayoutOfLedgers) {
    world_.run([this]() -> Task<void> {
        EXPECT_TRUE((co_await a_.sessions.current()->create("/bookkeeper", "")).ok());
        EXPECT_TRUE((co_await a_.sessions.current()->create("/bookkeeper/LAYOUT",
                                                            "2\norg.apache.bookkeeper.meta.FlatLedgerManagerFactory:1"))
                        .ok());
    });
    EXPECT_NE(answer(a_, request()).find("Flat"), std::string::npos);
    EXPECT_EQ(ensemble_.peek("/cluster"), nullptr);
}

TEST(ClusterFormationTest, NodesThatStartTogetherMakeOneCluster) {
    for (std::uint64_t seed = 1; seed <= 60; ++seed) {
        sim::World world{seed};
        metadata::SimulatedEnsemble ensemble{world.executor(), world.clock(), world.fork_seed()};
        // On one machine, so that both have the storage.
        sim::Node& machine = world.add_node("machine");
        TestNode a{machine, ensemble};
        TestNode b{machine, ensemble};
        std::vector<std::string> answers;
        for (TestNode* node : {&a, &b}) {
            world.spawn([&, node]() -> Task<void> {
                EXPECT_TRUE((co_await node->sessions.start()).ok());
                co_await sleep_for(world.clock(), std::chrono::microseconds{world.random().between(0, 5000)});
                const Result<Cluster> cluster = co_await join_cluster(machine.runtime(), node->sessions,
                                                                      {.place = "zk:2181/m",
                                                                       .data_directory = "/data",
                                                                       .identity = std::nullopt,
                                                                       .storage_root = "/shared"});
                answers.push_back(cluster ? to_hex(cluster->id()) : cluster.error().detail());
            });
        }
        ASSERT_TRUE(world.run_until([&] { return answers.size() == 2; }, seconds{60})) << "seed " << seed;
        EXPECT_EQ(answers[0], answers[1]) << "seed " << seed;
        EXPECT_EQ(answers[0].size(), 32u) << "seed " << seed << ": " << answers[0];
        world.run([&]() -> Task<void> {
            co_await a.sessions.close();
            co_await b.sessions.close();
        });
    }
}

TEST_F(ClusterTest, AControllerWaitsForTheFirstStore) {
    ClusterRequest without_storage = request();
    without_storage.storage_root.clear();
    std::optional<Result<Cluster>> joined;
    world_.spawn([&]() -> Task<void> {
        joined.emplace(co_await join_cluster(b_.machine.runtime(), b_.sessions, without_storage));
    });
    EXPECT_FALSE(world_.run_until([&] { return joined.has_value(); }, seconds{30}));
    const std::string id = answer(a_, request());
    ASSERT_TRUE(world_.run_until([&] { return joined.has_value(); }, seconds{1}));
    EXPECT_EQ(to_hex(joined->value().id()), id);
}

TEST_F(ClusterTest, NewNodeNumbersAvoidThoseThatOperatorsChose) {
    answer(a_, request());
    const auto number = [this](std::uint32_t wanted) {
        return world_.run([&] { return new_node_number(a_.machine.runtime(), a_.sessions, wanted); }).value();
    };
    EXPECT_EQ(number(0), 1u);
    EXPECT_EQ(number(5), 5u);
    EXPECT_EQ(number(3), 3u);
    EXPECT_EQ(number(0), 6u);
}

TEST(NodeIdentityTest, IsReadAsItWasWrittenAndNotWhenDamaged) {
    NodeIdentity identity{.node = 7};
    identity.cluster.fill(std::byte{3});
    const ByteBuffer bytes = encode_identity(identity);
    EXPECT_EQ(to_hex(bytes.view()), "6d722d6e6f64650001000000030303030303030303030303030303030700000099ae4316");
    EXPECT_EQ(decode_identity(bytes.view()).value(), identity);
    for (std::size_t i = 0; i < bytes.size(); ++i) {
        ByteBuffer damaged = bytes;
        damaged[i] ^= std::byte{1};
        EXPECT_FALSE(decode_identity(damaged.view()).ok()) << i;
        EXPECT_FALSE(decode_identity(bytes.view().first(i)).ok()) << i;
    }
}

}  // namespace
}  // namespace millrace::server
