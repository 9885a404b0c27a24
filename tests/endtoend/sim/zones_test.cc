// SPDX-License-Identifier: Apache-2.0
//
// Simulated clusters of more than three nodes: the loss of a zone, uneven load, and growth. Times are simulated.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <iostream>
#include <map>

#include "common/base/testing/scale.h"
#include "common/cluster/records.h"
#include "common/cluster/zones.h"
#include "common/telemetry/log.h"
#include "tests/endtoend/sim/nodes_fixture.h"
#include "tests/sim/scoped_mutant.h"

namespace millrace::testing {
namespace {

using namespace std::chrono_literals;
using cluster::NodeId;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

class ManyNodes : public NodesFixture {
protected:
    static constexpr std::int64_t kEventHeaderBytes = 8;

    // The nodes start together, so that the first three do not get all ledgers.
    void start(NodeId machines, std::uint32_t containers, NodeId running) {
        log_line::set_level(log_line::Level::kError);
        SimNodes::Options options{.machines = std::vector<SimNodes::Roles>(machines), .containers = containers};
        options.log = cluster::LogKind::kBuiltIn;
        options.zones = 3;
        nodes_.emplace(world_, std::move(options));
        for (NodeId node = 1; node <= running; ++node) nodes_->start(node);
        ASSERT_TRUE(within(1min, [this] { return nodes_->at_rest(); }));
        client_.emplace(runtime_, client::Home{runtime_.executor, std::this_thread::get_id()}, rpc_,
                        std::vector{nodes_->controllers()[0], nodes_->controllers()[1]},
                        client::Timeouts{.connect = 10s, .retry = 0s});
        admin_.emplace(*client_);
        ASSERT_TRUE(world_.run([this] { return admin_->create_scope(stream_.scope); }).ok());
        ASSERT_TRUE(world_.run([this] { return admin_->create_stream(stream_, {.min_segments = kSegments}); }).ok());
        open_writer();
        ASSERT_TRUE(writes_within(1s, kEventBytes));
    }
    // Looks less often than within(), for conditions that cost more than a step of the simulation.
    ::testing::AssertionResult soon(std::chrono::seconds limit, const std::function<bool()>& done) {
        for (auto left = limit / 100ms; left > 0 && !done(); --left) world_.run_for(100ms);
        return done() ? ::testing::AssertionSuccess() : ::testing::AssertionFailure() << nodes_->describe();
    }

    // Counts by the logs' records, without the nodes' help.
    int ledgers_with_copies_in_one_zone(int copies) const {
        int ledgers = 0;
        for (std::uint32_t number = 0; number < nodes_->state().containers(); ++number) {
            const ledger::LogRecord record = nodes_->log_record(ContainerId{number}).value();
            for (const ledger::LedgerRun& run : record.ledgers) {
                std::map<std::string, int> by_zone;
                for (const ledger::BookieId& member : run.members)
                    ledgers += ++by_zone[nodes_->zone_of(static_cast<NodeId>(std::stoul(member.substr(3))))] == copies;
            }
        }
        return ledgers;
    }
    bool is_spread() const { return ledgers_with_copies_in_one_zone(2) == 0 && nodes_->status().unspread() == 0; }

    // The zone of the leader loses its power in the middle of a write. Returns its nodes.
    std::vector<NodeId> lose_a_zone() {
        const std::string zone = nodes_->zone_of(nodes_->state().leader());
        std::vector<NodeId> lost;
        for (const auto& [node, member] : nodes_->state().members) {
            if (nodes_->zone_of(node) == zone) lost.push_back(node);
        }
        // Real sessions last too long to help.
        nodes_->keep_sessions();
        const int before = acknowledged_;
        (void)writes_within(0s, kEventBytes);
        EXPECT_TRUE(within(1s, [&] { return acknowledged_ > before; }));
        for (const NodeId node : lost) {
            nodes_->kill(node, sim::Death::kPowerCut);
            nodes_->machine(node).power_off();
        }
        return lost;
    }
    void expect_each_event_once() {
        const Result<Position> tail = world_.run([this] { return admin_->tail(stream_); });
        ASSERT_TRUE(tail.ok()) << tail.error().to_string();
        for (const auto& [segment, offset] : tail->offsets)
            EXPECT_EQ(offset, written_ / kSegments * (kEventHeaderBytes + std::int64_t{kEventBytes}));
    }

    bool spreads_after_a_zone_returns() {
        start(9, 18, 9);
        const std::vector<NodeId> lost = lose_a_zone();
        EXPECT_TRUE(soon(10s, [this] { return nodes_->serving(); }) && writes_within(10s, kEventBytes));
        EXPECT_TRUE(soon(20s, [this] { return nodes_->status().under_replicated == 0; }));
        EXPECT_TRUE(writes_within(1s, kEventBytes));
        EXPECT_GT(ledgers_with_copies_in_one_zone(2), 0);
        bring_back(lost);
        return soon(50s, [this] { return is_spread(); });
    }
    void bring_back(const std::vector<NodeId>& lost) {
        for (const NodeId node : lost) {
            nodes_->machine(node).power_on();
            nodes_->start(node);
        }
    }

    static constexpr std::size_t kEventBytes = 20;
};

TEST_F(ManyNodes, NineSurviveTheLossOfAZoneAndSpreadAgainWhenItReturns) {
    start(9, 18, 9);
    ASSERT_TRUE(soon(15s, [this] { return is_spread(); }));
    EXPECT_THAT(cluster::zone_warnings(nodes_->status()), IsEmpty());
    const MonotonicTime began = world_.now();
    const std::vector<NodeId> lost = lose_a_zone();
    ASSERT_TRUE(soon(10s, [this] { return nodes_->serving(); }));
    const auto served_after = world_.now() - began;
    ASSERT_TRUE(writes_within(10s - served_after, kEventBytes));
    std::cout << "all containers serve after " << served_after / 1ms << " ms, and writes after "
              << (world_.now() - began) / 1ms << " ms\n";
    expect_each_event_once();

    EXPECT_TRUE(soon(20s, [this] { return nodes_->status().under_replicated == 0; }));
    EXPECT_EQ(ledgers_with_copies_in_one_zone(3), 0);
    EXPECT_THAT(cluster::zone_warnings(nodes_->status()),
                ElementsAre(HasSubstr("in 2 zones"), HasSubstr("18 containers")));
    std::multiset<std::uint32_t> containers;
    for (const cluster::Zone& zone : cluster::zones_of(nodes_->status())) containers.insert(zone.containers);
    EXPECT_THAT(containers, ElementsAre(0, 9, 9));

    ASSERT_TRUE(writes_within(1s, kEventBytes));
    bring_back(lost);
    EXPECT_TRUE(soon(50s, [this] { return is_spread(); }));
    EXPECT_THAT(cluster::zone_warnings(nodes_->status()), IsEmpty());
    expect_each_event_once();
}

TEST_F(ManyNodes, NineThatIgnoreZonesWouldNot) {
    const sim::ScopedMutant mutant{"ledger.zones_ignored"};
    start(9, 36, 9);
    lose_a_zone();
    EXPECT_FALSE(soon(15s, [this] { return nodes_->serving(); }) && writes_within(5s, kEventBytes));
}

TEST_F(ManyNodes, TheyWouldNotSpreadIfTheyKeptTheirCurrentLedgers) {
    const sim::ScopedMutant mutant{"ledger.crowded_stays_current"};
    EXPECT_FALSE(spreads_after_a_zone_returns());
    EXPECT_GT(nodes_->status().unspread(), 0u);
}

TEST_F(ManyNodes, TheyWouldNotSpreadIfTheyKeptTheirOldLedgers) {
    const sim::ScopedMutant mutant{"ledger.crowded_not_shed"};
    EXPECT_FALSE(spreads_after_a_zone_returns());
    EXPECT_GT(nodes_->status().unspread(), 0u);
}

TEST_F(ManyNodes, TwoBusySegmentsOfOneNodePartForGood) {
    start(3, 6, 3);
    std::map<ContainerId, int> busy;  // a segment in each container of node 1
    for (int segment = 0; segment < kSegments; ++segment) {
        const ContainerId container = container_of(segment_name(stream_, SegmentId{segment}), 6);
        if (nodes_->state().assignee(container)->id == 1) busy.emplace(container, segment);
    }
    ASSERT_EQ(busy.size(), 2u);
    const std::vector<NodeId> before = nodes_->state().map.assigned;
    for (int second = 0; second < 90; ++second) {
        world_.run([&]() -> Task<void> {
            for (const auto& [container, segment] : busy) {
                ++written_;
                const auto count = [this](const Result<void>& outcome) { acknowledged_ += outcome.ok(); };
                EXPECT_TRUE(writer_->write((segment + 0.5) / kSegments, std::string(600'000, 'e'), count).ok());
            }
            co_await sleep_for(runtime_.clock, 1s);
        });
    }
    EXPECT_EQ(acknowledged_, written_);
    EXPECT_TRUE(nodes_->at_rest());
    EXPECT_NE(nodes_->state().assignee(busy.begin()->first), nodes_->state().assignee(busy.rbegin()->first));
    int moved = 0;
    for (std::size_t number = 0; number < before.size(); ++number)
        moved += before[number] != nodes_->state().map.assigned[number];
    EXPECT_EQ(moved, 2);
}

TEST_F(ManyNodes, AGrownClusterWorksAndCostsEachNodeNoMore) {
    const NodeId all = std::min<NodeId>(at_scale<NodeId>(30), 100);
    const NodeId first = all / ((all + cluster::kNodesPerPace - 1) / cluster::kNodesPerPace);
    const auto steps_of_a_node = [this] {
        world_.run_for(5s);
        const std::uint64_t before = world_.events();
        world_.run_for(20s);
        const std::uint64_t steps = (world_.events() - before) / 20 / nodes_->state().members.size();
        std::cout << nodes_->state().members.size() << " nodes: " << steps << " steps a second on each\n";
        return steps;
    };
    start(all, all, first);
    const std::uint64_t small = steps_of_a_node();
    for (NodeId node = first + 1; node <= all; ++node) nodes_->start(node);
    ASSERT_TRUE(soon(60s, [this] { return nodes_->at_rest() && is_spread(); }));
    EXPECT_LE(steps_of_a_node(), small * 5 / 4);

    // The slower reports still let a stream scale.
    const StreamName scaled{"s", "scaled"};
    const StreamConfig config{.scaling = {ScalingPolicy::By::kEvents, 10, 2}};
    ASSERT_TRUE(world_.run([&] { return admin_->create_stream(scaled, config); }).ok());
    EXPECT_TRUE(world_.run([&]() -> Task<bool> {
        const auto writer = (co_await client::WriterCore::open(*client_, scaled, {})).value();
        bool has_split = false;
        for (int second = 0; second < 20 && !has_split; ++second) {
            for (int i = 0; i < 40; ++i) EXPECT_TRUE(writer->write(i / 40.0, "event", {}).ok());
            co_await sleep_for(runtime_.clock, 1s);
            has_split = (co_await admin_->describe(scaled)).value().segments.size() > 1;
        }
        co_await writer->stop();
        co_return has_split;
    }));

    lose_a_zone();
    ASSERT_TRUE(soon(10s, [this] { return nodes_->serving(); }));
    ASSERT_TRUE(writes_within(10s, kEventBytes));
    expect_each_event_once();
}

}  // namespace
}  // namespace millrace::testing
