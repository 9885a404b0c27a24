// SPDX-License-Identifier: Apache-2.0
//
// Goal: the state machine, balancing, leases and record planning follow their rules.
// Method: small states, built update by update.
#include <gtest/gtest.h>

#include "client/group/balance.h"
#include "client/group/plan.h"
#include "common/runtime/random.h"

namespace millrace::client::group {
namespace {

using namespace std::chrono_literals;

Segment in_a(std::int64_t id) { return {{id}, {"s", "a"}}; }
Segment in_b(std::int64_t id) { return {{id}, {"s", "b"}}; }

class GroupDecisions : public ::testing::Test {
protected:
    void write(const Updates& updates) {
        for (const Update& update : updates) ASSERT_TRUE(apply_update(state_, update).ok());
    }
    void beat() {
        Updates updates;
        add_heartbeat(state_, lease_, {}, updates);
        write(updates);
    }
    void join(Offsets held) {
        state_.assigned["cpp"] = std::move(held);
        beat();
    }

    State state_;
    const Lease lease_{"cpp", 10s, 1};
};

TEST_F(GroupDecisions, RejectsUpdatesThatDoNotFit) {
    join({{in_a(0), 0}});
    write({AddReader{"other"}, BeginCheckpoint{"c"}, ConfirmCheckpoint{"c", "cpp", {}}});
    for (const Update& update : Updates{AddReader{"cpp"}, Acquire{"other", in_a(0)}, Release{"other", in_a(0)},
                                        Complete{"absent", in_a(0)}, ConfirmCheckpoint{"c", "cpp", {}}}) {
        EXPECT_FALSE(apply_update(state_, update).ok()) << update.index();
    }
}

TEST_F(GroupDecisions, AMergeWaitsForThePredecessorsOfItsOwnStream) {
    join({{in_a(0), 0}, {in_a(1), 0}, {in_b(1), 0}});
    const Predecessors merge{{in_a(2), {{0}, {1}}}};
    write({Complete{"cpp", in_a(0), merge}});
    const Complete namesake{"cpp", in_b(1)};
    State as_java = state_;
    ASSERT_TRUE(apply_update(as_java, namesake).ok());
    EXPECT_TRUE(as_java.unassigned.contains(in_a(2)));

    write(plan_record(state_, lease_, {state_.assigned["cpp"], {}, {namesake}, {}}, 0)->updates);
    EXPECT_EQ(state_.active(), (Offsets{{in_a(1), 0}}));
    write({Complete{"cpp", in_a(1), merge}});
    EXPECT_EQ(state_.unassigned, (Offsets{{in_a(2), 0}}));
}

TEST_F(GroupDecisions, SegmentsMoveOnlyAfterTheCheckpoint) {
    join({{in_a(0), 0}});
    state_.unassigned[in_a(1)] = 8;
    write({BeginCheckpoint{"c"}});
    Progress progress{{{in_a(0), 0}}, {in_a(0)}, {}, {}};
    EXPECT_FALSE(plan_record(state_, lease_, progress, 2)->news);
    progress.at_checkpoint = Offsets{{in_a(0), 16}};
    progress.finished[in_a(0)] = 24;
    write(plan_record(state_, lease_, progress, 2)->updates);
    EXPECT_EQ(state_.checkpoints.last, (Offsets{{in_a(0), 16}, {in_a(1), 8}}));
    EXPECT_EQ(state_.unassigned, (Offsets{{in_a(0), 24}}));
}

TEST_F(GroupDecisions, ReadersInAnyOrderReachEvenSharesAndStayThere) {
    SeededRandom random{1};
    for (int trial = 0; trial < 100; ++trial) {
        state_ = {};
        const std::size_t readers = random.between(1, 7);
        const std::size_t segments = random.between(0, 30);
        const auto any_reader = [&] { return std::to_string(random.between(0, readers)); };
        for (std::size_t i = 0; i < readers; ++i) write({AddReader{std::to_string(i)}});
        for (std::size_t i = 0; i < segments; ++i)
            state_.assigned[any_reader()][in_a(static_cast<std::int64_t>(i))] = 0;
        for (int step = 0; step < 150; ++step) {
            const std::string reader = any_reader();
            const Offsets& held = state_.assigned[reader];
            const std::size_t share = Balancer{}.target(state_, reader, Millis{});
            ASSERT_TRUE(step < 100 || held.size() == share);
            while (held.size() > share) write({Release{reader, held.begin()->first}});
            while (held.size() < share && !state_.unassigned.empty())
                write({Acquire{reader, state_.unassigned.begin()->first}});
        }
        EXPECT_TRUE(state_.unassigned.empty());
        for (const auto& [reader, held] : state_.assigned) EXPECT_LE(held.size() - segments / readers, 1u);
    }
}

TEST_F(GroupDecisions, AJavaReaderNeedsACheckpointToGiveUpASegment) {
    join({});
    state_.assigned["java"] = state_.last_read = {{in_a(0), 0}, {in_a(1), 0}};
    EXPECT_TRUE(java_reader_needs_checkpoint(state_));
    write({Release{"java", in_a(0)}});
    EXPECT_FALSE(java_reader_needs_checkpoint(state_));
    write({SetDistance{"java", 0, {{in_a(1), -1}}}});
    EXPECT_TRUE(java_reader_needs_checkpoint(state_));
}

TEST_F(GroupDecisions, HeartbeatsChangeAndStayJustBelowJavasDistance) {
    constexpr std::int64_t kJava = 1'800'000'000'123;
    write({AddReader{"java"}, SetDistance{"java", kJava}, AddReader{"new"}});
    join({});
    for (int i = 0; i < 1100; ++i) {
        const std::int64_t before = state_.distances["cpp"];
        beat();
        ASSERT_NE(state_.distances["cpp"], before);
        ASSERT_TRUE(before < kJava && before > kJava - 2000);
    }
}

TEST_F(GroupDecisions, AJavaReaderDoesNotInheritTheLeaseOfItsName) {
    join({});
    EXPECT_EQ(leased_readers(state_), std::set<std::string>{"cpp"});
    write({RemoveReader{"cpp"}, AddReader{"cpp"}});
    EXPECT_TRUE(leased_readers(state_).empty());
    for (const char* key : {"cpp", "cpp#lease.", "cpp#lease.0.1", "cpp#lease.1000", "cpp#lease.1000.1x"})
        write({SetDistance{key, 0}});
    EXPECT_TRUE(leased_readers(state_).empty());
}

TEST_F(GroupDecisions, SilenceCountsOnlyWhileTheLogWorks) {
    join({});
    FailureDetector detector;
    Millis now{};
    const auto dead_after = [&](int appends, Millis each) {
        detector.observe(state_, now);
        for (int i = 0; i < appends; ++i) detector.log_works(now += each);
        return !detector.dead_readers().empty();
    };
    EXPECT_FALSE(dead_after(7, 1s));
    EXPECT_FALSE(dead_after(1, 1h));
    EXPECT_FALSE(dead_after(9, 1s));
    beat();
    EXPECT_FALSE(dead_after(7999, 1ms));
    EXPECT_TRUE(dead_after(1, 1ms));
}

}  // namespace
}  // namespace millrace::client::group
