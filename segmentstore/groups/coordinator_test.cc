// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/groups/coordinator.h"

#include "common/sim/probes.h"
#include "segmentstore/container/testing/container_fixture.h"
#include "segmentstore/container/testing/fake_storage.h"
#include "tests/sim/scoped_mutant.h"

namespace millrace::kafka::groups {
namespace {

using namespace std::chrono_literals;

class CoordinatorTest : public container::ContainerTest {
protected:
    void SetUp() override {
        options.storage = &storage;
        ContainerTest::SetUp();
        start();
    }
    void TearDown() override {
        stop();
        EXPECT_EQ(budget.used(), 0u);
        ContainerTest::TearDown();
    }
    void start() {
        coordinator = Coordinator::start(runtime, {std::shared_ptr<void>{}, container.get()}, credits, budget, rules);
        world.run_until([this] { return coordinator->is_loaded() || coordinator->trouble(); }, 10s);
    }
    void stop() {
        coordinator->stop();
        settle();
    }
    void fail_over(std::size_t survivors = 0) {
        coordinator->stop();
        ASSERT_TRUE(crash(survivors).ok());
        start();
    }
    void flush() {
        const auto ticket = container->flush();
        ASSERT_TRUE(world.run_until([&] { return container->missing(ticket).empty(); }, 1min));
    }

    container::Dependency begin_commit(const GroupKey& key, std::int64_t offset, std::size_t metadata_bytes = 0) {
        OffsetEdit edit{"t", {1, 0}, {offset, -1, std::string(metadata_bytes, 'm')}};
        const auto on = coordinator->run(key, true, [&](Group& group, const Context& context) {
            EXPECT_EQ(group.commit({}, {&edit, 1}, context), Code::kNone);
        });
        last_code = edit.code;
        return on;
    }
    void commit(const std::string& id, std::int64_t offset, std::size_t metadata_bytes = 0) {
        ASSERT_TRUE(commits(begin_commit({"s", id}, offset, metadata_bytes)));
    }
    std::int64_t offset_of(const std::string& id) {
        std::int64_t offset = -1;
        fetched = coordinator->run({"s", id}, true, [&](Group& group, const Context&) {
            if (const Offset* found = group.find({1, 0})) offset = found->offset;
        });
        return offset;
    }
    void remove(const std::string& id) {
        ASSERT_TRUE(
            commits(coordinator->run({"s", id}, true, [](Group& group, const Context&) { (void)group.remove(); })));
    }
    Claim become_member() {
        Claim claim;
        const Ticket ticket = coordinator->expect([&](std::optional<Reply> reply, container::Dependency) {
            const auto& joined = std::get<JoinGroupResponse>(reply->message);
            claim = {joined.member_id, {}, joined.generation_id};
        });
        EXPECT_TRUE(commits(coordinator->run({"s", "live"}, false, [&](Group& group, const Context& context) {
            group.members().join({"live", 10'000, 10'000, "", {}, "p", {{"x", {}}}}, {ticket}, context);
        })));
        EXPECT_TRUE(commits(coordinator->run({"s", "live"}, false, [&](Group& group, const Context& context) {
            group.members().sync({"live", claim.generation, claim.member}, ticket, context);
        })));
        return claim;
    }
    std::pair<Code, container::Dependency> beat(const Claim& claim) {
        Code code{};
        const auto on = coordinator->run({"s", "live"}, false, [&](Group& group, const Context& context) {
            code = group.members().heartbeat(claim, context.now);
        });
        return {code, on};
    }
    // Returns the step's code, and keeps its dependency in `fetched`.
    Code on_id(const std::string& name, const std::function<Code(TransactionalId&, Attempt&, const Context&)>& step) {
        Code code{};
        Attempt attempt{"ann", INT64_MAX};
        fetched = coordinator->run_id({"s", name, true}, false, [&](TransactionalId& id, const Context& context) {
            code = step(id, attempt, context);
        });
        return code;
    }
    Code init(const std::string& name) {
        coordinator->make_room({"s", name, true}, "ann");
        return on_id(name, [](TransactionalId& id, Attempt& attempt, const Context& context) {
            return id.init({}, 1min, 1, attempt, context);
        });
    }
    std::string state_of(const std::string& name) {
        std::string state;
        (void)on_id(name, [&](TransactionalId& id, Attempt&, const Context&) {
            state = id.exists() ? id.state() : "";
            return Code::kNone;
        });
        return state;
    }
    // Returns whether a transaction is still open after many owners, which each run for half of its timeout.
    bool outlasts_brief_owners(const std::string& name) {
        const Part part{"t", 0, "p"};
        EXPECT_EQ(init(name), Code::kNone);
        (void)on_id(name, [&](TransactionalId& id, Attempt& attempt, const Context& context) {
            return id.add({1, 0}, {&part, 1}, attempt, context);
        });
        for (int round = 0; round < 4; ++round) {
            EXPECT_TRUE(commits(fetched));
            world.run_for(30s);
            settle();
            fail_over();
            (void)state_of(name);
        }
        return state_of(name) == "Ongoing";
    }
    GroupLog group_log() { return GroupLog{*container}; }

    // Returns whether the log was truncated while long-term storage was away.
    bool truncates_untiered_groups() {
        commit("old", 7);
        flush();
        storage.away(true);
        for (int i = 0; i < 300; ++i) commit("busy", i, 4000);
        world.run_for(10s);
        const bool is_truncated = group_log().begin() > 0;
        storage.away(false);
        return is_truncated;
    }

    storage::FakeStorage storage;
    const Runtime runtime = world.add_node("a").runtime();
    Budget budget{64 << 20};
    Rules rules{0s};
    std::shared_ptr<Coordinator> coordinator;
    Code last_code{};
    container::Dependency fetched;
};

TEST_F(CoordinatorTest, AContainerWithoutGroupsStoresNothing) {
    EXPECT_EQ(offset_of("g"), -1);
    EXPECT_EQ(beat({"m"}).first, Code::kUnknownMemberId);
    world.run_for(2h);
    EXPECT_EQ(container->admitted(), container::Lsn{});
    commit("g", 1);
    remove("g");
    world.run_for(61min);
    EXPECT_TRUE(container->segments().empty());
    commit("g", 2);
    fail_over();
    EXPECT_EQ(offset_of("g"), 2);
}

TEST_F(CoordinatorTest, ShowsNoOffsetThatACrashCanTakeBack) {
    const Claim member = become_member();
    commit("g", 1);
    log->hold(true);
    const auto second = begin_commit({"s", "g"}, 2);
    EXPECT_EQ(offset_of("g"), 2);
    EXPECT_TRUE(container->settled(beat(member).second));
    EXPECT_FALSE(commits(second) || container->settled(fetched) || container->settled(begin_commit({"s", "g"}, 2)));
    fail_over();
    EXPECT_EQ(offset_of("g"), 1);
}

TEST_F(CoordinatorTest, AReplacedOwnerAnswersNothing) {
    disk.exclusive = false;
    commit("g", 1);
    fail_over();
    log->set_fenced(true);
    {
        const sim::ScopedMutant mutant{"groups.answer_without_proof"};
        EXPECT_EQ(offset_of("g"), 1);
        EXPECT_TRUE(container->settled(fetched));
    }
    EXPECT_EQ(offset_of("g"), 1);
    EXPECT_FALSE(commits(fetched));
    EXPECT_TRUE(coordinator->is_stopped());
}

TEST_F(CoordinatorTest, AMemberOutlastsAnOutageButNotItsSession) {
    const Claim member = become_member();
    stop();
    world.run_for(1h);
    fail_over();
    world.run_for(9s);
    EXPECT_EQ(beat(member).first, Code::kNone);
    world.run_for(10'001ms);
    EXPECT_EQ(beat(member).first, Code::kUnknownMemberId);
}

TEST_F(CoordinatorTest, DoubtsItsGroupsForAWeekAfterEachRestore) {
    const auto doubts = [this] {
        bool found = false;
        (void)coordinator->run({"s", "g"}, false, [&](Group&, const Context& one) { found = one.may_lack_groups; });
        return found;
    };
    for (int round = 0; round < 2; ++round) {
        EXPECT_FALSE(doubts());
        for (const bool is_restored : {true, false}) {
            options.is_restored = is_restored;
            fail_over();
            EXPECT_TRUE(doubts());
            flush();
            world.run_for(90h);
        }
    }
}

TEST_F(CoordinatorTest, NobodyExpiresWhileTheDiskIsFull) {
    const Claim member = become_member();
    log->set_full(true);
    const auto waiting = begin_commit({"s", "g"}, 1);
    world.run_for(1min);
    ASSERT_TRUE(container->full());
    const auto [code, on] = beat(member);
    EXPECT_TRUE(code == Code::kNone && container->settled(on));
    log->set_full(false);
    EXPECT_TRUE(commits(waiting));
}

TEST_F(CoordinatorTest, OnlyRunningTimeCountsTowardsExpiry) {
    rules.keeps_offsets = false;
    commit("g", 1);
    stop();
    world.run_for(24h * 30);
    for (int day = 0; day < 7; ++day) {
        fail_over();
        world.run_for(24h + 1s);
        ASSERT_EQ(offset_of("g"), 1) << day;
    }
    world.run_for(71min);
    EXPECT_EQ(offset_of("g"), -1);
}

TEST_F(CoordinatorTest, TruncatesOnlyBehindATieredRewrite) {
    EXPECT_FALSE(truncates_untiered_groups());
    flush();
    world.run_for(2s);
    EXPECT_LT(group_log().end() - group_log().begin(), 10'000);
    fail_over();
    EXPECT_EQ(offset_of("old"), 7);
    EXPECT_EQ(offset_of("busy"), 299);
}

TEST_F(CoordinatorTest, TheTestOfTruncationNoticesAPlantedMistake) {
    const sim::ScopedMutant mutant{"groups.truncate_before_tiering"};
    EXPECT_TRUE(truncates_untiered_groups());
}

// A rewrite of these groups takes several turns, and the owner dies at any moment of it.
TEST_F(CoordinatorTest, KeepsEveryCommitThroughRewritesAndCrashes) {
    std::map<std::string, std::int64_t> expected;
    for (int i = 0; i < 200; ++i) commit(std::to_string(i), expected[std::to_string(i)] = 0, 4000);
    std::int64_t longest = 0;
    for (std::int64_t step = 1; step <= 2002; ++step) {
        const std::string id = std::to_string(world.random().between(0, 200));
        if (world.random().one_in(20)) {
            remove(id);
            expected[id] = -1;
        } else {
            commit(id, expected[id] = step, 4000);
        }
        world.run_for(5ms);
        if (step % 100 == 0) container->tier_now();
        longest = std::max(longest, group_log().end() - group_log().begin());
        if (step % 500 > 2) continue;
        fail_over();
        for (const auto& [name, offset] : expected) ASSERT_EQ(offset_of(name), offset) << name << " at " << step;
    }
    EXPECT_GT(group_log().begin(), 0);
    EXPECT_LT(longest, 6 << 20);
}

TEST_F(CoordinatorTest, DropsTheBytesOfADeletedGroup) {
    commit("kept", 1);
    commit("deleted", 1);
    remove("deleted");
    world.run_for(61min);
    flush();
    world.run_for(2s);
    std::set<std::string> ids;
    ASSERT_TRUE(
        world.run([&] { return read_changes(*container, [&](const Change& one) { ids.insert(one.key.id); }); }).ok());
    EXPECT_TRUE(ids.contains("kept") && !ids.contains("deleted"));
}

TEST_F(CoordinatorTest, OneScopeCannotTakeAllMemory) {
    int groups = 0;
    while (last_code == Code::kNone) {
        const auto on = begin_commit({"greedy", std::to_string(groups++)}, 1, 4000);
        if (groups % 100 == 0) ASSERT_TRUE(commits(on));
    }
    EXPECT_EQ(last_code, Code::kInvalidCommitOffsetSize);
    EXPECT_NEAR(static_cast<double>(budget.used()), 0.7 * (64 << 20), 10'000);
    (void)begin_commit({"greedy", "0"}, 2, 4001);
    EXPECT_EQ(last_code, Code::kNone);
    commit("g", 1, 4000);
    EXPECT_EQ(offset_of("g"), 1);
}

TEST_F(CoordinatorTest, QueuesLeaveRoomForMembersAndOutlastARewrite) {
    const Budget::Weight others{44 << 20, 44 << 20};
    budget.change("s", {}, others);
    GroupKey key{"s", "g", false, PartitionKey{1, 0}};
    const Mark lock{RecordState::kLocked, 1, 9};
    for (; Queue* const queue = coordinator->add_queue(key); ++key.queue->index) {
        queue->begin({1}, 5);
        queue->put({{7, 8, lock}});
        ASSERT_TRUE(commits(coordinator->store_queue(key, true)));
    }
    EXPECT_FALSE(become_member().member.empty());
    coordinator->find_queue({"s", "g", false, PartitionKey{1, 0}})->remove();
    ASSERT_TRUE(commits(coordinator->store_queue({"s", "g", false, PartitionKey{1, 0}}, true)));
    // A new owner rewrites a log that has a deletion.
    fail_over();
    world.run_for(2s);
    flush();
    world.run_for(2s);
    EXPECT_GT(group_log().begin(), 0);
    fail_over();
    EXPECT_EQ(std::ssize(coordinator->queue_keys("s", "g")), --key.queue->index);
    EXPECT_EQ(coordinator->find_queue(key)->next_unfinished(0), 5);
    EXPECT_EQ(coordinator->find_queue(key)->mark_at(7), lock);
    budget.change("s", others, {});
}

TEST_F(CoordinatorTest, ParkedRecordsOutlastARewriteInPartsAndLeaveRoomForOffsets) {
    constexpr std::int64_t kParked = 50'000;
    const GroupKey key{"s", "g", false, PartitionKey{1, 0}};
    Queue& queue = *coordinator->add_queue(key);
    queue.begin({1}, kParked);
    for (std::int64_t offset = 0; offset < kParked; ++offset)
        queue.park({static_cast<std::uint64_t>(offset % 1000), offset, 5, RecordState::kPaused});
    ASSERT_TRUE(commits(coordinator->store_queue(key, true)));
    commit("deleted", 1);
    remove("deleted");
    // A new owner rewrites a log that has a deletion. The first one crashes between two parts.
    for (const auto life : {5ms, 2000ms}) {
        const std::int64_t end = group_log().end();
        fail_over();
        ASSERT_TRUE(world.run_until([&] { return group_log().end() > end; }, 1s));
        world.run_for(life);
        settle();
    }
    flush();
    world.run_for(2s);
    EXPECT_GT(group_log().begin(), 0);
    fail_over();
    EXPECT_EQ(coordinator->find_queue(key)->failing(), kParked);
    EXPECT_EQ(coordinator->find_queue(key)->start(), 0);

    EXPECT_TRUE(coordinator->has_room_to_park(key));
    const Budget::Weight others{38 << 20, 38 << 20};
    budget.change("s", {}, others);
    EXPECT_FALSE(coordinator->has_room_to_park(key));
    commit("new", 1);
    EXPECT_EQ(last_code, Code::kNone);
    budget.change("s", others, {});
}

TEST_F(CoordinatorTest, IdleOffsetsLeaveRoomForMembersAndIdsAndWarnFirst) {
    commit("old", 1);
    Budget::Weight idle;
    const auto fill = [&](std::size_t percent) {
        const std::size_t bytes = (std::size_t{64} << 20) * percent / 100;
        budget.change("s", std::exchange(idle, {bytes, bytes}), {bytes, bytes});
        (void)begin_commit({"s", std::to_string(percent)}, 1);
        return last_code;
    };
    EXPECT_EQ(fill(55), Code::kNone);
    EXPECT_EQ(budget.warning(), "");
    EXPECT_EQ(fill(57), Code::kNone);
    EXPECT_NE(budget.warning(), "");
    budget.set_unused({{"s", 2 << 20}});
    EXPECT_EQ(budget.warning(), "");
    EXPECT_FALSE(budget.is_short("s"));
    EXPECT_EQ(fill(66), Code::kNone);
    EXPECT_TRUE(budget.is_short("s"));
    EXPECT_FALSE(budget.is_short("other"));
    EXPECT_EQ(fill(70), Code::kInvalidCommitOffsetSize);
    // A failover may bring more than the node would have admitted.
    EXPECT_EQ(fill(120), Code::kInvalidCommitOffsetSize);
    EXPECT_GT(become_member().generation, 0);
    EXPECT_EQ(init("id"), Code::kNone);
    commit("old", 2);
    EXPECT_EQ(offset_of("old"), 2);
    budget.change("s", idle, {});
}

TEST(GroupBudget, AdmitsTwoMillionOffsetsOfOneScopeByDefault) {
    EXPECT_GE(weight_of(Offset{}), sizeof(decltype(TopicOffsets::partitions)::value_type));
    Budget budget{(std::size_t{512} << 20) / 3};
    const std::size_t offsets = weight_of_topic("orders.of.the.last.year") + 100 * weight_of(Offset{});
    for (int group = 0; group < 20'000; ++group) {
        ASSERT_GE(budget.room_for("s", {}).offset_room, offsets) << group;
        budget.change("s", {}, {kGroupWeight + offsets, kGroupWeight + offsets});
    }
}

TEST_F(CoordinatorTest, RefusesToServeWithoutItsStateAndLoadsOnceItIsBack) {
    commit("g", 1);
    flush();
    coordinator->stop();
    ASSERT_TRUE(crash().ok());
    const auto objects = storage.objects();
    for (const auto& [name, bytes] : objects) storage.put(name, Bytes::copy_of(std::string(bytes.size(), 'x')));
    start();
    ASSERT_TRUE(coordinator->trouble() && !coordinator->is_loaded());
    EXPECT_FALSE(sim::take_error_lines().empty());
    for (const auto& [name, bytes] : objects) storage.put(name, bytes);
    ASSERT_TRUE(world.run_until([this] { return coordinator->is_loaded(); }, 1min));
    EXPECT_EQ(offset_of("g"), 1);
}

TEST_F(CoordinatorTest, AReaderNamesThePlaceOfADamagedChange) {
    commit("g", 1);
    const std::string place = "offset " + std::to_string(group_log().end());
    const container::WriterHandle writer = container->setup_append(kGroupSegment, container::writer_id(1)).handle;
    for (const auto& [number, bytes] : {std::pair{1, "cut"}, {2, " and then malformed"}}) {
        ASSERT_TRUE(commits(append(writer, number, bytes).depends_on));
        const Result<void> read = world.run([&] { return read_changes(*container, [](const Change&) {}); });
        ASSERT_TRUE(!read && read.error().is(ErrorCode::kCorrupt));
        EXPECT_NE(read.error().to_string().find(place), std::string::npos);
    }
}

TEST_F(CoordinatorTest, ALostObjectIsRewrittenFromMemory) {
    commit("g", 7);
    flush();
    // With a cached copy, compaction would replace the object before the coordinator does.
    caches.back()->set_budget(0);
    const container::ObjectId lost = container->find(kGroupSegment)->tiered.extents().front().object;
    ASSERT_TRUE(world.run([&] { return storage.remove(tiering::object_name(container->id(), lost)); }).ok());
    ASSERT_TRUE(world.run([&] { return container->check_storage(); }).ok());
    ASSERT_TRUE(world.run_until([&] { return container->find(kGroupSegment)->committed.start_offset > 0; }, 1min));
    fail_over();
    EXPECT_EQ(offset_of("g"), 7);
}

TEST_F(CoordinatorTest, AnIdIsNoGroupAndOutlastsARewrite) {
    ASSERT_EQ(init("old"), Code::kNone);
    EXPECT_FALSE(truncates_untiered_groups());
    flush();
    world.run_for(2s);
    EXPECT_GT(group_log().begin(), 0);
    fail_over();
    EXPECT_EQ(state_of("old"), "Empty");
    EXPECT_EQ(state_of("busy"), "");
    EXPECT_EQ(offset_of("old"), 7);
}

TEST_F(CoordinatorTest, AReplacedOwnerSaysNothingAboutAnId) {
    disk.exclusive = false;
    ASSERT_EQ(init("id"), Code::kNone);
    ASSERT_TRUE(commits(fetched));
    fail_over();
    log->set_fenced(true);
    {
        const sim::ScopedMutant mutant{"transactions.answer_without_proof"};
        EXPECT_EQ(state_of("id"), "Empty");
        EXPECT_TRUE(container->settled(fetched));
    }
    EXPECT_EQ(state_of("id"), "Empty");
    EXPECT_FALSE(commits(fetched));
}

TEST_F(CoordinatorTest, BriefOwnersAddUpToATransactionsTimeout) {
    EXPECT_FALSE(outlasts_brief_owners("first"));
    const sim::ScopedMutant mutant{"transactions.time_not_stored"};
    EXPECT_TRUE(outlasts_brief_owners("second"));
}

TEST_F(CoordinatorTest, NewIdsReplaceTheLongestUnusedAndLeaveRoomForGroups) {
    // Other groups have taken most of the room for ids.
    const std::size_t taken = (16 << 20) - 20'000;
    budget.change("s", {}, {taken});
    int ids = 0;
    for (; init(std::to_string(ids)) == Code::kNone; ++ids) world.run_for(1s);
    EXPECT_GT(ids, 10);
    commit("g", 1);
    EXPECT_EQ(last_code, Code::kNone);
    world.run_for(Coordinator::kSpareIdAge);
    EXPECT_EQ(init("0"), Code::kNone);
    EXPECT_EQ(init("new"), Code::kNone);
    EXPECT_EQ(state_of("0"), "Empty");
    EXPECT_EQ(state_of("1"), "");
    EXPECT_EQ(state_of(std::to_string(ids - 1)), "Empty");
    budget.change("s", {taken}, {});
}

TEST(GroupPlacement, NeverChanges) { EXPECT_EQ(container_of_group({"kafka", "orders"}, 1024).number(), 608u); }

}  // namespace
}  // namespace millrace::kafka::groups
