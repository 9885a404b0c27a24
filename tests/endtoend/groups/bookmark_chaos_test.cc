// SPDX-License-Identifier: Apache-2.0
//
// Goal: while inputs and outputs scale, servers crash, replies get lost, and instances of a program freeze, die and
// fence each other, each input event appears exactly once in both outputs. Whenever no program runs, the outputs have
// exactly the events before the bookmark. Method: run a random workload for many seeds, alone and in a reader group.
// Clients with one broken rule test the workload itself.
#include <gtest/gtest.h>

#include "common/telemetry/log.h"
#include "proto/controller/bookmark_calls.h"
#include "proto/controller/methods.h"
#include "proto/records/bookmarks.pb.h"
#include "tests/endtoend/groups/bookmark_world.h"
#include "tests/sim/scoped_mutant.h"
#include "tests/sim/seeded_test.h"

namespace millrace::testing {
namespace {

using namespace std::chrono_literals;

class BookmarkChaos : BookmarkWorld {
public:
    BookmarkChaos(std::uint64_t seed, bool in_group, bool on_nodes)
        : BookmarkWorld{seed, on_nodes}, in_group_{in_group} {}

    std::string find_violation() {
        world.enable_rare();
        must(write(kFirst, 16));
        if (in_group_) must(groups.create(kGroup, {.streams = {{kFirst}}, .checkpoint_interval = draw(0, 3) * 2s}));
        run_with_faults();
        for (GroupApp& app : apps) {
            if (!app.gone && !app.killed) kill_program(app);
        }
        // Decided commits must complete although no program is left.
        world.run_for(40s);
        must(streams.seal(kFirst));
        if (const std::string wrong = check_outputs(in_group_ ? recovered_events() : bookmarked()); !wrong.empty())
            return "while no program ran: " + wrong;
        GroupApp& last = start(false);
        if (!world.run_until([&] { return last.at_end || last.gone; }, 3min) || last.error)
            return "the last program did not reach the end " + (last.error ? last.error->to_string() : "");
        leave(last);
        // A seal waits for the commits.
        for (const StreamName& output : kOutputs) must(streams.seal(output));
        if (in_group_ && !must(client::list_bookmarks(operator_process.core, "s")).empty())
            return "bookmarks are left over";
        return check_outputs(written);
    }

private:
    int draw(std::int64_t low, std::int64_t high) { return static_cast<int>(world.random().between(low, high + 1)); }

    std::set<EventId> bookmarked() {
        const auto bookmark = run(client::describe_bookmark(operator_process.core, kBookmark));
        std::vector<Position> positions;
        if (bookmark && !bookmark->streams.empty()) positions.push_back(bookmark->streams.front().position);
        return events_before(positions);
    }

    // A reader that takes no event removes the dead ones, and stores the offsets of their bookmarks.
    std::set<EventId> recovered_events() {
        const auto member = must(client::group::Member::join(operator_process.core, kGroup, {}, true));
        world.run_for(15s);
        must(member->leave());
        return events_before({must(groups.describe(kGroup)).streams.at(0).position});
    }

    GroupApp& start(bool is_slow) {
        if (!in_group_) return start_alone();
        // A reader that comes back under its old name replaces its namesake.
        GroupApp& app = start_in_group({.name = is_slow && draw(0, 2) == 0 ? "twin" : "",
                                        .takeover_timeout = draw(2, 4) * 1s,
                                        .store_interval = draw(100, 2000) * 1ms});
        app.work = is_slow ? draw(0, 3) * 20ms : 0ms;
        return app;
    }

    void keep_doing(int pause_ms_max, std::function<Task<Result<void>>()> step) {
        ++doing_;
        world.spawn([this, pause_ms_max, step = std::move(step)]() -> Task<void> {
            for (; !is_calm_; co_await sleep_for(world.clock(), draw(1, pause_ms_max) * 1ms)) (void)co_await step();
            --doing_;
        });
    }

    void run_with_faults() {
        using sim::Fault;
        auto plan = sim::FaultPlan::only({Fault::kKill, Fault::kPowerCut, Fault::kPause, Fault::kCut});
        plan.pause_max = 12s;
        sim::FaultInjector faults{world, plan, cluster.targets()};
        if (draw(0, 2) > 0) faults.start();
        if (draw(0, 2) > 0) {
            cluster.rpc_faults() = {
                .lose_reply_one_in = 30, .late_request_one_in = 40, .late_reply_one_in = 40, .run_twice_one_in = 20};
        }
        cluster.set_own_faults(draw(0, 1) > 0);
        keep_doing(700, [this] { return write(kFirst, 12); });
        keep_doing(2500, [this] {
            const int which = draw(0, 3);
            const int place = draw(0, 100);
            const int sealed = draw(1, 3);
            return scale(which < 2 ? kOutputs[which] : kFirst, place, sealed, draw(1, 3));
        });
        for (int step = 0; step < 24; ++step) {
            disturb_a_program();
            world.run_for(draw(1, 1500) * 1ms);
        }
        is_calm_ = true;
        faults.heal();
        cluster.set_own_faults(false);
        cluster.rpc_faults().heal();
        MR_CHECK(world.run_until([this] { return doing_ == 0 && cluster.serving(); }, 10min));
        must(write(kFirst, 1));
    }

    void disturb_a_program() {
        std::vector<GroupApp*> living;
        for (GroupApp& app : apps) {
            if (!app.killed && !app.wants_to_leave && !app.gone && !app.node.paused()) living.push_back(&app);
        }
        if (std::ssize(living) < draw(2, in_group_ ? 4 : 2)) return (void)start(true);
        GroupApp& app = *living[draw(0, std::ssize(living) - 1)];
        // Most strikes hit a commit, up to a few milliseconds after its start or just after its end.
        if (draw(0, 3) > 0) {
            world.run_until([&] { return is_committing(app); }, 2s);
            const bool at_its_end = draw(0, 2) == 0;
            world.run_until([&] { return !is_committing(app); }, at_its_end ? 1s : draw(0, 6000) * 1us);
        }
        const int strike = draw(0, 5);
        if (strike < 2 && !app.gone) return kill_program(app);
        if (strike == 2) app.wants_to_leave = true;
        if (strike == 3 && app.member) {
            world.spawn([this, name = app.member->name()]() -> Task<void> {
                ++doing_;
                (void)co_await groups.reader_offline(kGroup, name);
                --doing_;
            });
        }
        if (strike < 4) return;
        app.wants_commit = true;
        app.node.pause();
        world.after(draw(1, 12) * 1s, [&node = app.node] { node.resume(); });
    }

    const bool in_group_;
    int doing_ = 0;
    bool is_calm_ = false;
};

class BookmarkSim : public sim::SeededTest {
protected:
    void check(bool in_group) {
        expect_error_lines("process is dead");
        EXPECT_EQ(BookmarkChaos(seed(), in_group, seed() % 4 == 0).find_violation(), "");
    }
};

TEST_P(BookmarkSim, TwoInstancesCopyEachEventOnce) { check(false); }
TEST_P(BookmarkSim, AGroupCopiesEachEventOnce) { check(true); }

INSTANTIATE_TEST_SUITE_P(Seeds, BookmarkSim, sim::seeds(8), sim::seed_name);

TEST(BookmarkGroups, AResetOutdatesTheBookmarkOfADeadReader) {
    BookmarkWorld test{1, false};
    const GroupConfig config{.streams = {{kFirst}}};
    test.must(test.groups.create(kGroup, config));
    test.must(test.write(kFirst, 10));
    GroupApp& dead = test.start_in_group({});
    const GroupApp& living = test.start_in_group({});
    test.world.run_for(5s);
    test.kill_program(dead);
    test.must(test.groups.reset(kGroup, config));
    test.world.run_for(5s);
    EXPECT_EQ(living.rejoins, 1);
    EXPECT_EQ(test.must(payloads_of(test.operator_process.core, kOutputs[0])).size(), 20U);
    EXPECT_EQ(test.must(client::list_bookmarks(test.operator_process.core, "s")).size(), 1U);
}

TEST(BookmarkGroups, AMarkedGroupRefusesAReaderWithoutABookmark) {
    BookmarkWorld test{1, false};
    const GroupConfig config{.streams = {{kFirst}}};
    test.must(test.groups.create(kGroup, config));
    const auto admits_plain_reader = [&test] {
        const auto member = test.run(client::group::Member::join(test.operator_process.core, kGroup, {}));
        if (member) test.must((*member)->leave());
        EXPECT_TRUE(member || member.error().is(ErrorCode::kFailedPrecondition));
        EXPECT_EQ(test.must(test.groups.describe(kGroup)).marked, !member);
        return member.ok();
    };
    GroupApp& earlier = test.start_reader({});
    test.world.run_for(5s);
    GroupApp& program = test.start_in_group({});
    test.world.run_for(5s);
    EXPECT_FALSE(admits_plain_reader());
    EXPECT_FALSE(earlier.error) << "a reader that was there first may stay";
    EXPECT_EQ(test.run(test.groups.recover_readers(kGroup, true)).error().code(), ErrorCode::kFailedPrecondition);
    test.leave(earlier);
    test.leave(program);
    EXPECT_FALSE(admits_plain_reader()) << "the mark outlasts its readers";
    test.must(test.groups.reset(kGroup, config));
    EXPECT_FALSE(admits_plain_reader()) << "and a reset";
    test.must(test.groups.recover_readers(kGroup, true));
    EXPECT_TRUE(admits_plain_reader());
}

TEST(BookmarkGroups, AnOperatorRecoversTheLastCommitOfADeadReader) {
    for (const bool unmarks : {false, true}) {
        BookmarkWorld test{1, false};
        test.must(test.groups.create(kGroup, {.streams = {{kFirst}}}));
        GroupApp& dead = test.start_in_group({.name = "dead"});
        test.world.run_for(5s);
        test.must(test.write(kFirst, 10));
        // The reader dies between its commit and the record that would store its offsets.
        ASSERT_TRUE(test.world.run_until([&] { return test.is_committing(dead); }, 1min));
        test.world.run_until([&] { return !test.is_committing(dead); }, 1min);
        test.kill_program(dead);
        test.world.run_for(5s);
        ASSERT_EQ(test.must(payloads_of(test.operator_process.core, kOutputs[0])).size(), 10U);
        ASSERT_GT(test.must(test.groups.describe(kGroup)).unread_bytes, 0);

        EXPECT_EQ(test.run(test.groups.recover_readers(kGroup, unmarks)).error().code(),
                  ErrorCode::kFailedPrecondition);
        test.must(test.groups.reader_offline(kGroup, "dead"));
        test.must(test.groups.recover_readers(kGroup, unmarks));
        const GroupDescription group = test.must(test.groups.describe(kGroup));
        EXPECT_EQ(group.unread_bytes, 0);
        EXPECT_EQ(group.marked, !unmarks);
        EXPECT_TRUE(group.readers.empty());
        if (unmarks) EXPECT_TRUE(test.must(client::list_bookmarks(test.operator_process.core, "s")).empty());
    }
}

// Returns the size of the output for ten events, which a reader copies while the operator resets to the current
// position.
std::size_t output_after_an_overtaken_reset(bool reader_leaves) {
    BookmarkWorld test{1, false};
    test.must(test.groups.create(kGroup, {.streams = {{kFirst}}}));
    test.must(test.write(kFirst, 10));
    const auto current = [&test] {
        test.must(test.groups.recover_readers(kGroup, false));
        return GroupConfig{.streams = {{kFirst, test.must(test.groups.describe(kGroup)).streams.at(0).position}}};
    };
    const GroupConfig overtaken = current();
    GroupApp& reader = test.start_in_group({});
    test.world.run_for(5s);
    if (reader_leaves) test.leave(reader);
    const Result<void> reset = test.run(test.groups.reset(kGroup, overtaken));
    EXPECT_TRUE(reset || reset.error().is(ErrorCode::kFailedPrecondition)) << reset.error().to_string();
    test.world.run_for(5s);
    if (!reader_leaves) test.leave(reader);

    test.must(test.groups.reset(kGroup, current()));
    test.start_in_group({});
    test.world.run_for(5s);
    return test.must(payloads_of(test.operator_process.core, kOutputs[0])).size();
}

TEST(BookmarkGroups, AReaderThatJoinsDuringAResetToTheCurrentPositionFailsIt) {
    for (const bool reader_leaves : {false, true}) {
        EXPECT_EQ(output_after_an_overtaken_reset(reader_leaves), 10U);
        const sim::ScopedMutant mutant{"bookmarks.open_unannounced"};
        EXPECT_EQ(output_after_an_overtaken_reset(reader_leaves), 20U);
    }
}

TEST(BookmarkMarks, OnlyTheSameMarkOrAnUnmarkOpensTheBookmark) {
    BookmarkWorld test{1, false};
    client::ClientCore& core = test.operator_process.core;
    const auto open = [&](const std::string& mark, std::uint64_t unmarks = 0) {
        records::BookmarkRequest request;
        request.set_scope(kBookmark.scope);
        request.set_name(kBookmark.bookmark);
        request.set_request(test.world.random().next());
        request.set_mark(mark);
        request.set_unmarks(unmarks);
        return test
            .run(core.controller.controllers().call(std::string{proto::kOpenBookmarkMethod},
                                                    request.SerializeAsString(), core.controller.normally()))
            .ok();
    };
    ASSERT_TRUE(open("job"));
    EXPECT_FALSE(open("another job"));
    EXPECT_EQ(test.run(client::BookmarkCore::open(core, kBookmark)).error().code(), ErrorCode::kFailedPrecondition);
    EXPECT_FALSE(open("", 1)) << "an unmark that has seen another state";
    EXPECT_TRUE(open("job"));
    EXPECT_TRUE(test.must(client::describe_bookmark(core, kBookmark)).marked);
    test.must(client::unmark_bookmark(core, kBookmark));
    const auto bookmark = test.must(client::BookmarkCore::open(core, kBookmark));
    test.must(client::unmark_bookmark(core, kBookmark));
    EXPECT_TRUE(test.run(bookmark->commit({}, {})).ok()) << "without a mark, an unmark fences nobody";
}

std::string first_symptom(const char* mistake, bool in_group) {
    const sim::ScopedMutant mutant{mistake};
    for (std::uint64_t seed = 1; seed <= 200; ++seed) {
        if (std::string found = BookmarkChaos{seed, in_group, false}.find_violation(); !found.empty()) return found;
    }
    return "";
}

TEST(BookmarkSimMutants, ACommitBeforeTheFlushIsCaught) {
    EXPECT_NE(first_symptom("bookmarks.commit_unflushed", false), "");
}

TEST(BookmarkSimMutants, EachBrokenRuleOfAGroupIsCaught) {
    for (const char* mistake : {"bookmarks.acquire_before_recovery", "bookmarks.recover_no_offsets",
                                "bookmarks.commit_after_loss", "bookmarks.settle_after_failure"})
        EXPECT_NE(first_symptom(mistake, true), "") << mistake;
}

}  // namespace
}  // namespace millrace::testing
