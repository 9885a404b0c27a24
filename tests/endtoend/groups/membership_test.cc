// SPDX-License-Identifier: Apache-2.0
//
// Goal: segments follow the living readers promptly, and the group evicts only dead C++ readers.
// Method: scripted scenarios in simulated time.
#include "tests/endtoend/groups/scenario.h"

namespace millrace::testing {
namespace {

TEST_F(GroupScenario, RebalancesWithinASecondOfAJoinOrLeave) {
    create_group(7);
    GroupApp& first = joined_reader();
    EXPECT_EQ(shares(), Shares{7});
    must(write(kFirst, 50));
    joined_reader();
    EXPECT_EQ(shares(), (Shares{3, 4}));
    joined_reader();
    EXPECT_EQ(shares(), (Shares{2, 2, 3}));
    must(write(kFirst, 50));
    leave(first);
    world.run_for(1s);
    EXPECT_EQ(shares(), (Shares{3, 4}));
    EXPECT_TRUE(reads_everything());
}

TEST_F(GroupScenario, TakesOverFromAKilledReaderWithinItsTimeout) {
    create_group(4);
    joined_reader({.takeover_timeout = 1h});
    for (const auto timeout : {10s, 2s}) {
        GroupApp& victim = joined_reader({.takeover_timeout = timeout, .store_interval = 1h});
        must(write(kFirst, 50));
        world.run_for(500ms);
        EXPECT_GT(victim.session->events.size(), victim.session->flushed);
        kill(victim);
        world.run_for(timeout);
        EXPECT_EQ(shares(), Shares{4});
        EXPECT_TRUE(reads_everything());
    }
}

TEST_F(GroupScenario, ANewcomerReplacesDeadReadersEvenOfItsOwnName) {
    create_group(4);
    kill(joined_reader({.name = "x"}));
    kill(joined_reader({.name = "y"}));
    start_reader({.name = "x"});
    world.run_for(10s);
    EXPECT_EQ(shares(), Shares{4});
    EXPECT_EQ(failure_of(start_reader({.name = "x"})), ErrorCode::kAlreadyExists);
    EXPECT_EQ(shares(), Shares{4});
}

TEST_F(GroupScenario, NeitherASlowApplicationNorAnOutageEvictsAReader) {
    create_group(4);
    joined_reader().busy = true;
    joined_reader();
    joined_reader();
    const auto server = cluster.targets().front();
    for (const auto outage : {3s, 6s, 9s, 60s}) {
        server.stop(sim::Death::kKill);
        world.run_for(outage);
        server.start();
        world.run_for(20s);
    }
    apps.front().busy = false;
    must(write(kFirst, 50));
    EXPECT_TRUE(reads_everything());
    for (const GroupApp& app : apps) EXPECT_EQ(app.rejoins, 0);
}

TEST_F(GroupScenario, AFrozenReaderDropsItsBufferAndRejoins) {
    create_group(2);
    GroupApp& frozen = joined_reader();
    frozen.work = 1s;
    must(write(kFirst, 50));
    world.run_for(2s);
    frozen.node.pause();
    const Session& old = *frozen.session;
    const std::size_t returned = old.events.size();
    start_reader();
    EXPECT_TRUE(reads_everything());
    frozen.node.resume();
    world.run_for(3s);
    EXPECT_EQ(old.events.size(), returned);
    EXPECT_EQ(frozen.rejoins, 1);
    EXPECT_EQ(shares(), (Shares{1, 1}));
}

TEST_F(GroupScenario, ADeadJavaReaderStaysUntilItIsTakenOffline) {
    create_group(4);
    inject({client::group::AddReader{"java"}});
    EXPECT_EQ(failure_of(start_reader({.name = "java"})), ErrorCode::kAlreadyExists);
    joined_reader();
    EXPECT_EQ(shares(), (Shares{0, 2}));
    world.run_for(20s);
    EXPECT_EQ(shares(), (Shares{0, 4}));
    for (const char* name : {"a", "b", "c"})
        EXPECT_EQ(code_of(run(groups.checkpoint(kGroup, name, 1s))), ErrorCode::kTimedOut);
    EXPECT_EQ(code_of(run(groups.checkpoint(kGroup, "d", 1s))), ErrorCode::kFailedPrecondition);
    must(groups.reader_offline(kGroup, "java"));
    EXPECT_EQ(must(groups.last_checkpoint(kGroup)).name, "c");
    EXPECT_EQ(code_of(run(groups.reader_offline(kGroup, "java"))), ErrorCode::kNotFound);
}

TEST_F(GroupScenario, SharesTwelveHundredSegments) {
    create_group(1200);
    for (int i = 0; i < 3; ++i) start_reader();
    must(write(kFirst, 2000));
    EXPECT_TRUE(reads_everything());
    EXPECT_EQ(shares(), (Shares{400, 400, 400}));
    must(scale(kFirst, 0, 1200, 3));
    must(write(kFirst, 2000));
    EXPECT_TRUE(reads_everything());
}

TEST_F(GroupScenario, FortyReadersKeepTheirLeases) {
    create_group(80, {.streams = {}, .checkpoint_interval = 5s});
    for (int i = 0; i < 40; ++i) start_reader();
    must(write(kFirst, 200));
    world.run_for(15s);
    EXPECT_TRUE(everything_read());
    EXPECT_EQ(shares().count(2), 40u);
    for (const GroupApp& app : apps) EXPECT_EQ(app.rejoins, 0);
}

TEST_F(GroupScenario, TheLogStaysSmallAndALaggardFindsTheSnapshot) {
    create_group(2, {.streams = {}, .checkpoint_interval = 1s});
    client::group::Replica laggard{operator_process.core, kGroup};
    must(laggard.refresh());
    start_reader({.name = std::string(250, 'x'), .takeover_timeout = 1s});
    world.run_for(4min);
    client::RevisionedSegment log{operator_process.core, {"s", "_RGg"}};
    const auto bounds = must(log.bounds());
    EXPECT_GT(bounds.end, 1'200'000);
    EXPECT_LT(bounds.end - bounds.start, 600'000);
    must(laggard.refresh());
    EXPECT_EQ(laggard.state().assigned.size(), 1u);
    EXPECT_EQ(laggard.state().checkpoints.names.size(), 2u);
    world.run([&] { return log.close(); });
    world.run([&] { return laggard.close(); });
}

TEST_F(GroupScenario, AReaderThatHasNotHadAnEventYetOutlastsAnOutage) {
    create_group(1);
    const GroupApp& app = joined_reader();
    const auto server = cluster.targets().front();
    server.stop(sim::Death::kKill);
    world.run_for(2min);
    server.start();
    ASSERT_TRUE(world.run_until([this] { return cluster.serving(); }, 1min));
    must(write(kFirst, 4));
    EXPECT_TRUE(reads_everything());
    EXPECT_FALSE(app.error) << app.error->to_string();
}

TEST_F(GroupScenario, ALimitedReadEndsBetweenEntries) {
    add_stream(kFirst, {});
    client::RevisionedSegment log{operator_process.core, kFirst};
    for (int i = 0; i < 3; ++i) must(log.append(Bytes::copy_of(std::string(700'000, 'x'))));
    const auto first = must(log.read(0, 1));
    EXPECT_LT(first.size(), 3u);
    EXPECT_EQ(first.size() + must(log.read(first.at(first.size() - 1).end)).size(), 3u);
    world.run([&] { return log.close(); });
}

TEST_F(GroupScenario, ConditionalAppendsHappenOnceWhenRepliesGetLost) {
    add_stream(kFirst, {});
    cluster.reply_faults() = {.lose_one_in = 6, .late_max = 20ms, .double_one_in = 6};
    std::list<client::RevisionedSegment> rivals;
    int appended = 0;
    for (const std::string name : {"x", "y", "z"}) {
        world.spawn([&appended, name, &log = rivals.emplace_back(operator_process.core, kFirst)]() -> Task<void> {
            for (int i = 0; i < 30; ++i, ++appended) {
                const auto done = co_await log.append(Bytes::copy_of(name + std::to_string(i)));
                EXPECT_TRUE(done.ok());
            }
        });
    }
    EXPECT_TRUE(world.run_until([&] { return appended == 90; }, 1h));
    std::set<std::string> entries;
    for (const auto& entry : must(rivals.front().read(0))) EXPECT_TRUE(entries.emplace(as_text(entry.payload)).second);
    EXPECT_EQ(entries.size(), 90u);
    for (auto& log : rivals) world.run([&] { return log.close(); });
}

}  // namespace
}  // namespace millrace::testing
