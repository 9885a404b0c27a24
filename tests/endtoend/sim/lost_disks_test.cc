// SPDX-License-Identifier: Apache-2.0
//
// A simulated cluster loses two of its three disks, and the operator runs `millrace cluster trust-disks`.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "common/sim/sim_disk_image.h"
#include "common/telemetry/log.h"
#include "server/node/cluster_operator.h"
#include "tests/endtoend/sim/nodes_fixture.h"
#include "tests/sim/scoped_mutant.h"

namespace millrace::testing {
namespace {

using namespace std::chrono_literals;
using ::testing::HasSubstr;
using enum cluster::Change::Kind;

class LostDisks : public NodesFixture {
protected:
    // Machines 4 and 5 are spares.
    void SetUp() override {
        start_with({.min_segments = kSegments},
                   {.machines = std::vector<SimNodes::Roles>(5), .log = cluster::LogKind::kBuiltIn});
        ASSERT_TRUE(writes_within(1s));
        ASSERT_TRUE(world_.run([this] { return operator_.flush(in(1min)); }).ok());
        ASSERT_TRUE(writes_within(1s));
        world_.run_for(100ms);
        acknowledged_tail_ = tail();
    }

    Deadline in(std::chrono::seconds time) { return Deadline::after(runtime_.clock, time); }
    decltype(Position::offsets) tail() {
        return world_.run([this] { return admin_->tail(stream_); }).value().offsets;
    }
    Result<cluster::Status> change(cluster::Change change) {
        return world_.run([&] { return operator_.change(change); });
    }
    Result<cluster::Status> trust_disks() {
        return world_.run([this] {
            return operator_.trust_disks(in(1min), [this](const std::string& loss) { losses_ += loss + "\n"; });
        });
    }
    void kill_all() {
        for (const std::uint32_t node : {1, 2, 3}) nodes_->kill(node, sim::Death::kPowerCut);
    }
    void start_empty(std::uint32_t node) {
        nodes_->kill(node);
        nodes_->replace_disk(node, {}, SimNodes::Copy::kOfFiles);
        nodes_->start(node);
    }
    void lose_two_disks() {
        kill_all();
        for (const std::uint32_t node : {1, 2}) start_empty(node);
        nodes_->start(3);
        world_.run_for(20s);
    }
    // Node 3 has every entry up to its absence, and is no member of the ledgers with the new events.
    void write_without_node_3(storage::SharedStorageFaults faults = {}) {
        for (std::uint32_t log = 0; log < nodes_->state().containers(); ++log)
            ASSERT_TRUE(change({.kind = kMove, .node = 1, .container = ContainerId{log}}).ok());
        world_.run_for(20s);
        nodes_->storage().set_faults(faults);
        nodes_->kill(3);
        world_.run_for(30s);
        ASSERT_TRUE(writes_within(5s));
    }
    bool serves_any_within(std::chrono::seconds time) {
        for (; time > 0s; --time) {
            world_.run_for(1s);
            if (nodes_->status().unserved() < nodes_->state().containers()) return true;
        }
        return false;
    }
    void expect_whole_cluster() {
        EXPECT_EQ(tail(), acknowledged_tail_);
        open_writer();
        EXPECT_TRUE(writes_within(5s));
        const Result<cluster::Status> healthy = world_.run([this] { return operator_.wait_healthy(in(2min)); });
        EXPECT_TRUE(healthy.ok()) << nodes_->describe();
        for (const ledger::LedgerRun& run : nodes_->ledgers()) EXPECT_EQ(run.members.size(), 3u);
    }
    // The operator calls while a missing mount keeps all containers closed, and node 1 has an empty disk. Then `fault`
    // strikes node 2. Returns whether a container serves on node 3's copy alone.
    bool covers_later(const std::function<void()>& fault) {
        kill_all();
        for (const std::uint32_t node : {1, 2, 3}) nodes_->set_mount(node, SimNodes::Mount::kMissing);
        start_empty(1);
        for (const std::uint32_t node : {2, 3}) nodes_->start(node);
        world_.run_for(20s);
        EXPECT_TRUE(change({.kind = kTrustDisks}).ok());
        world_.run_for(1s);
        fault();
        for (const std::uint32_t node : {1, 2, 3}) nodes_->set_mount(node, SimNodes::Mount::kWorks);
        return serves_any_within(1min);
    }

    server::ClusterOperator operator_{runtime_.clock,
                                      [this](std::string method, std::string request) {
                                          return client_->controller.call(std::move(method), std::move(request));
                                      },
                                      [](const std::string&) {}};
    decltype(Position::offsets) acknowledged_tail_;
    std::string losses_;
};

TEST_F(LostDisks, ThatAreReplacedCostNoEventOfTheThird) {
    lose_two_disks();
    EXPECT_FALSE(serves_any_within(20s));
    EXPECT_THAT(nodes_->describe(), HasSubstr("mr-1 (it has lost the ledger)"));
    EXPECT_THAT(nodes_->describe(), HasSubstr("run 'millrace cluster trust-disks'"));
    ASSERT_TRUE(trust_disks().ok()) << nodes_->describe();
    EXPECT_THAT(losses_, HasSubstr("events that only the lost disks had, if any, are missing from container"));
    expect_whole_cluster();

    lose_two_disks();
    EXPECT_FALSE(serves_any_within(20s)) << "the next loss needs its own acceptance";
}

TEST_F(LostDisks, OfRemovedNodesCostNoEventOfTheThird) {
    kill_all();
    nodes_->start(3);
    world_.run_for(20s);
    EXPECT_THAT(trust_disks().error().detail(), HasSubstr("cluster remove 1"));
    for (const std::uint32_t node : {1, 2}) ASSERT_TRUE(change({.kind = kRemove, .node = node}).ok());
    EXPECT_THAT(trust_disks().error().detail(), HasSubstr("Start more nodes first"));
    for (const std::uint32_t node : {4, 5}) nodes_->start(node);
    EXPECT_FALSE(serves_any_within(20s));
    ASSERT_TRUE(trust_disks().ok()) << nodes_->describe();
    expect_whole_cluster();
}

TEST_F(LostDisks, RemovedNodesThatStillRunWarnWhenTheyReturn) {
    for (const std::uint32_t node : {4, 5}) nodes_->start(node);
    for (const std::uint32_t node : {1, 2}) {
        nodes_->cut_from_zookeeper(node, 3min);
        for (const char* other : {"node3", "node4", "node5", "client"})
            world_.network().partition("node" + std::to_string(node), other);
    }
    int warnings = 0;
    log_line::set_log_observer([&warnings](log_line::Level, std::string_view line) {
        warnings += line.find("ran while this node was cut off") != line.npos;
    });
    world_.run_for(40s);
    for (const std::uint32_t node : {1, 2}) EXPECT_TRUE(change({.kind = kRemove, .node = node}).ok());
    EXPECT_TRUE(trust_disks().ok()) << nodes_->describe();
    EXPECT_EQ(warnings, 0);
    world_.network().heal_all();
    world_.run_for(3min);
    log_line::set_log_observer({});
    EXPECT_EQ(warnings, 2);
}

TEST_F(LostDisks, OneReplacedAndOneRemovedCostNoEventOfTheThird) {
    kill_all();
    start_empty(1);
    for (const std::uint32_t node : {3, 4}) nodes_->start(node);
    world_.run_for(20s);
    ASSERT_TRUE(change({.kind = kRemove, .node = 2}).ok());
    ASSERT_TRUE(trust_disks().ok()) << nodes_->describe();
    expect_whole_cluster();
}

TEST_F(LostDisks, EndEachLogAtItsFirstGap) {
    // Tiering would close the gap.
    write_without_node_3({.unavailable_in = 1});
    nodes_->start(3);
    world_.run_for(1min);
    ASSERT_TRUE(writes_within(1s));
    world_.run_for(100ms);
    kill_all();
    nodes_->storage().set_faults({});
    lose_two_disks();
    ASSERT_TRUE(trust_disks().ok()) << nodes_->describe();
    EXPECT_THAT(losses_, HasSubstr("container 0 has lost its newest"));
    expect_whole_cluster();
}

TEST_F(LostDisks, HaltAContainerWhoseLogEndsBeforeItsSnapshot) {
    write_without_node_3();
    ASSERT_TRUE(world_.run([this] { return operator_.flush(in(1min)); }).ok());
    lose_two_disks();
    const Result<cluster::Status> trusted = trust_disks();
    ASSERT_FALSE(trusted.ok());
    EXPECT_THAT(trusted.error().detail(), HasSubstr("its snapshot holds operation"));
    EXPECT_THAT(trusted.error().detail(), HasSubstr("millrace admin recover"));
}

TEST_F(LostDisks, AfterTheCallAreNotAccepted) {
    EXPECT_FALSE(covers_later([this] { start_empty(2); }));
}

TEST_F(LostDisks, AcceptingALaterLossIsCaught) {
    const sim::ScopedMutant mutant{"loss.covers_later_disks"};
    EXPECT_TRUE(covers_later([this] { start_empty(2); }));
}

TEST_F(LostDisks, DoNotIncludeANodeThatIsMerelyDown) {
    EXPECT_FALSE(covers_later([this] { nodes_->kill(2); }));
    nodes_->start(2);
    ASSERT_TRUE(within(2min, [this] { return nodes_->serving(); }));
    expect_whole_cluster();
}

TEST_F(LostDisks, GivingUpANodeThatIsMerelyDownIsCaught) {
    const sim::ScopedMutant mutant{"loss.silent_is_removed"};
    EXPECT_TRUE(covers_later([this] { nodes_->kill(2); }));
}

}  // namespace
}  // namespace millrace::testing
