// SPDX-License-Identifier: Apache-2.0
#include "common/cluster/change.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "common/cluster/levels.h"
#include "common/cluster/waits.h"

namespace millrace::cluster {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using enum Change::Kind;

// Nodes 1 to 3 each serve one container.
class ClusterChangeTest : public ::testing::Test {
protected:
    ClusterChangeTest() {
        for (const NodeId id : {1, 2, 3}) {
            Member& member = state_.members[id];
            member.id = id;
            member.state = NodeState::kServing;
            member.controller = member.data = state_.map.known[id] = {"host" + std::to_string(id), 1};
            member.containers.serving.emplace(id - 1);
            state_.map.assigned.push_back(id);
        }
        state_.settings = {.level = kNewestLevel, .copies = 3, .acks = 2};
    }
    // Returns the reason for a refusal, or "done".
    std::string apply(const Change& change, std::size_t apache_bookies = 3) {
        EXPECT_EQ(decode_change(encode(change)).value(), change);
        const Result<ClusterState> next = apply_change(state_, change, apache_bookies);
        if (!next) return next.error().detail();
        EXPECT_TRUE(next->map == state_.map || next->settings == state_.settings) << "one write must be enough";
        state_ = *next;
        return "done";
    }
    Obstacles obstacles() const { return health_obstacles(status_of(state_)); }

    ClusterState state_;
};

TEST_F(ClusterChangeTest, AMoveAssignsAndPins) {
    EXPECT_EQ(apply({kMove, 2, ContainerId{0}}), "done");
    EXPECT_THAT(state_.map.assigned, ElementsAre(2, 2, 3));
    EXPECT_EQ(state_.map.pinned.at(ContainerId{0}), 2u);
    EXPECT_THAT(obstacles(), ElementsAre("other nodes must take over 1 container"));
    EXPECT_EQ(move_obstacles(status_of(state_), ContainerId{0}, 2).size(), 1u);
    state_.members[2].containers.serving.emplace(0);
    EXPECT_THAT(move_obstacles(status_of(state_), ContainerId{0}, 2), IsEmpty());
    EXPECT_EQ(apply({kMove, kNoNode, ContainerId{0}}), "done");
    EXPECT_THAT(state_.map.pinned, IsEmpty());
    EXPECT_THAT(state_.map.assigned, ElementsAre(2, 2, 3));
}

TEST_F(ClusterChangeTest, AMoveNeedsANodeThatCanServe) {
    EXPECT_THAT(apply({kMove, 2, ContainerId{3}}), HasSubstr("its containers are 0 to 2"));
    EXPECT_THAT(apply({kMove, 9}), HasSubstr("has no node 9"));
    state_.members[2].containers.unservable.emplace(0);
    EXPECT_THAT(apply({kMove, 2}), HasSubstr("cannot serve"));
    state_.map.drained.insert(2);
    EXPECT_THAT(apply({kMove, 2}), HasSubstr("is drained"));
    state_.members[2].state = NodeState::kLeaving;
    EXPECT_THAT(apply({kMove, 2}), HasSubstr("is leaving"));
    state_.members[2].data.reset();
    EXPECT_THAT(apply({kMove, 2}), HasSubstr("runs no segment store"));
    state_.members.erase(2);
    EXPECT_THAT(apply({kMove, 2}), HasSubstr("is gone"));
}

TEST_F(ClusterChangeTest, TheLastStoreCannotBeDrained) {
    EXPECT_EQ(apply({kDrain, 1}), "done");
    EXPECT_THAT(obstacles(), ElementsAre("node 1 still has 1 container"));
    EXPECT_EQ(apply({kDrain, 2}), "done");
    EXPECT_THAT(apply({kDrain, 3}), HasSubstr("no other node"));
    EXPECT_EQ(apply({kUndrain, 1}), "done");
    EXPECT_EQ(apply({kDrain, 3}), "done");
    EXPECT_THAT(apply({kUndrain, 9}), HasSubstr("has no node 9"));
}

TEST_F(ClusterChangeTest, OnlyANodeThatIsGoneCanBeRemoved) {
    EXPECT_EQ(apply({kMove, 3, ContainerId{2}}), "done");
    EXPECT_THAT(apply({kRemove, 3}), HasSubstr("still registered"));
    state_.members.erase(3);
    EXPECT_THAT(obstacles(), ElementsAre("node 3 is gone", "no node serves 1 container"));
    EXPECT_EQ(apply({kDrain, 3}), "done");
    EXPECT_THAT(obstacles(), ElementsAre("no node serves 1 container"));
    EXPECT_EQ(apply({kRemove, 3}), "done");
    EXPECT_EQ(status_of(state_).nodes.size(), 2u);
    EXPECT_THAT(state_.map.pinned, IsEmpty());
    EXPECT_THAT(state_.map.drained, IsEmpty());
}

TEST_F(ClusterChangeTest, AnotherKindOfLogMustNotCostACopy) {
    state_.members[3].report.bookie = BookieReport{.address = {}, .state = BookieState::kReadOnly};
    EXPECT_THAT(apply({.kind = kSetLog, .log = LogKind::kBuiltIn}),
                HasSubstr("3 writable built-in bookies, but the cluster has 2"));
    EXPECT_EQ(apply({.kind = kSetLog, .log = LogKind::kBuiltIn}, 2), "done");
    EXPECT_THAT(apply({.kind = kSetLog, .log = LogKind::kBookKeeper}, 1), HasSubstr("2 writable Apache bookies"));
    state_.members[1].report.logs_on_bookkeeper = 1;
    EXPECT_THAT(obstacles(),
                ElementsAre("the bookie of node 3 is read-only", "bookies of the previous kind still hold 1 log"));
    EXPECT_EQ(apply({.kind = kSetLog, .log = LogKind::kBoth}, 0), "done");
}

TEST_F(ClusterChangeTest, NewFeaturesWaitForTheEndOfTheUpgrade) {
    state_.settings.level = state_.members[2].report.level = kOldestLevel;
    EXPECT_THAT(obstacles(), IsEmpty());
    EXPECT_THAT(apply({kFinishUpgrade}), HasSubstr("node 2 runs an older version"));
    const Member old = state_.members.extract(2).mapped();
    EXPECT_THAT(apply({kFinishUpgrade}), HasSubstr("node 2 is gone"));
    EXPECT_EQ(apply({kRemove, 2}), "done");
    EXPECT_EQ(apply({kFinishUpgrade}), "done");
    EXPECT_EQ(apply({kFinishUpgrade}), "done");
    EXPECT_EQ(state_.settings.level, kNewestLevel);

    // The old process had only lost its session.
    state_.members[2] = old;
    EXPECT_THAT(obstacles(), ElementsAre("node 2 runs too old a version for the cluster"));
    EXPECT_THAT(apply({kMove, 2}), HasSubstr("too old"));
}

TEST_F(ClusterChangeTest, TroublesAndMissingCopiesAreObstacles) {
    state_.members[1].state = NodeState::kStarting;
    state_.members[2].report.troubles = {{"disk space", "the disk is full"}};
    state_.members[3].containers.under_replicated = 1;
    EXPECT_THAT(obstacles(),
                ElementsAre("node 1 is starting", "node 2: the disk is full", HasSubstr("too few bookies")));
}

TEST_F(ClusterChangeTest, EveryNodeMustAnswerARollCall) {
    EXPECT_EQ(apply({kRollCall}), "done");
    state_.members[1].report.roll_call = state_.settings.roll_call;
    state_.members[2].report.roll_call = state_.settings.roll_call;
    EXPECT_THAT(roll_call_obstacles(status_of(state_), 1), ElementsAre("node 3 has not answered"));
}

TEST_F(ClusterChangeTest, AChoreIsCompleteOnlyOnceItHasCoveredEveryContainer) {
    using enum ChoreReport::State;
    const auto report = [&](NodeId node) -> ChoreReport& { return state_.members[node].report.chores[Chore::kErase]; };
    EXPECT_EQ(apply({kErase}), "done");
    report(1) = {1, kDone, {ContainerId{0}}, "an unknown object"};
    report(2) = {1, kRunning, {}, "busy"};
    EXPECT_EQ(decode_status(encode(status_of(state_))).value(), status_of(state_));
    EXPECT_THAT(chore_obstacles(status_of(state_), Chore::kErase, 1),
                ElementsAre("node 2: busy", "node 3 has not answered"));
    // Container 2 has moved from node 3 to node 2 meanwhile.
    report(2) = {1, kDone, {ContainerId{1}}};
    report(3) = {1, kDone};
    EXPECT_THAT(chore_obstacles(status_of(state_), Chore::kErase, 1), IsEmpty());
    ChoreTally tally{Chore::kErase};
    EXPECT_THAT(tally.add(status_of(state_), 1), ElementsAre(HasSubstr("container 2")));
    report(2).containers.emplace(2);
    EXPECT_THAT(tally.add(status_of(state_), 2), ElementsAre(HasSubstr("container 2"))) << "the report is too old";
    report(2).request = 2;
    EXPECT_THAT(tally.add(status_of(state_), 2), IsEmpty());
    EXPECT_THAT(tally.left_behind(status_of(state_)), ElementsAre("an unknown object"));
}

TEST_F(ClusterChangeTest, ASweepIsRepeatedForARestartedNodeAndNamesAStoppedOne) {
    using enum ChoreReport::State;
    state_.members[1].report.chores[Chore::kSweep] = {1, kDone};
    state_.members[2].report.chores[Chore::kSweep] = {1, kSkipped};
    state_.members.erase(3);
    ChoreTally tally{Chore::kSweep};
    EXPECT_THAT(tally.add(status_of(state_), 1), ElementsAre("node 2 has restarted"));
    state_.members[2].report.chores[Chore::kSweep] = {2, kDone};
    EXPECT_THAT(tally.add(status_of(state_), 2), IsEmpty());
    EXPECT_THAT(tally.left_behind(status_of(state_)), ElementsAre(HasSubstr("node 3 is stopped")));
}

}  // namespace
}  // namespace millrace::cluster
