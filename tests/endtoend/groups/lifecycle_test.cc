// SPDX-License-Identifier: Apache-2.0
//
// Goal: resets, truncation, retention, deletion and bad input have the documented results.
// Method: scripted scenarios in simulated time.
#include "client/group/calls.h"
#include "tests/endtoend/groups/scenario.h"

namespace millrace::testing {
namespace {

TEST_F(GroupScenario, RejectsBadConfigurationsWithoutCreatingAnything) {
    add_stream(kFirst, {.min_segments = 2});
    add_stream(kSecond, {});
    must(write(kFirst, 20));
    const Position head = must(streams.head(kFirst));
    const Position tail = must(streams.tail(kFirst));
    const auto create = [&](std::vector<GroupStream> read, const GroupName& name = kGroup) {
        return code_of(run(groups.create(name, {.streams = std::move(read)})));
    };
    EXPECT_EQ(create({{kFirst}, {{"s", "absent"}}}), ErrorCode::kNotFound);
    EXPECT_EQ(create({{kFirst}}, {"absent", "g"}), ErrorCode::kNotFound);
    EXPECT_EQ(create({{kFirst}}, {"s", "a b"}), ErrorCode::kInvalidArgument);
    EXPECT_EQ(create({}), ErrorCode::kInvalidArgument);
    EXPECT_EQ(create({{kFirst}, {kFirst}}), ErrorCode::kInvalidArgument);
    EXPECT_EQ(create({{kSecond, head}}), ErrorCode::kInvalidArgument);
    EXPECT_EQ(create({{kFirst, tail, head}}), ErrorCode::kInvalidArgument);
    EXPECT_EQ(create({{kFirst, *Position::parse("s/a:0.0@0")}}), ErrorCode::kInvalidArgument);
    EXPECT_EQ(create({{kFirst, *Position::parse("s/a:0.0@3,0.1@0")}}), ErrorCode::kFailedPrecondition);
    EXPECT_TRUE(must(groups.list("s")).empty());
    EXPECT_EQ(failure_of(start_reader()), ErrorCode::kNotFound);
    EXPECT_EQ(failure_of(start_reader({.name = "a#b"})), ErrorCode::kInvalidArgument);
    EXPECT_EQ(failure_of(start_reader({.takeover_timeout = 1ms})), ErrorCode::kInvalidArgument);
}

TEST_F(GroupScenario, RejectsACheckpointOfOtherStreams) {
    create_group(1);
    add_stream(kSecond, {});
    const GroupName other{"s", "other"};
    must(groups.create(other, {.streams = {{kFirst}, {kSecond}}}));
    EXPECT_EQ(code_of(run(groups.last_checkpoint(kGroup))), ErrorCode::kFailedPrecondition);
    EXPECT_EQ(code_of(run(groups.reset_to_checkpoint(kGroup, must(groups.checkpoint(other, "c", 1s))))),
              ErrorCode::kInvalidArgument);
    EXPECT_EQ(code_of(run(groups.reset_to_checkpoint(other, must(groups.checkpoint(kGroup, "c", 1s))))),
              ErrorCode::kInvalidArgument);
    EXPECT_EQ(code_of(run(groups.checkpoint(kGroup, "c", 1s))), ErrorCode::kAlreadyExists);
    EXPECT_EQ(must(groups.describe(kGroup)).generation, 0);
}

TEST_F(GroupScenario, AReaderOfADeletedGroupStaysOutOfItsNamesake) {
    create_group(1);
    GroupApp& old = joined_reader();
    old.node.pause();
    must(groups.remove(kGroup));
    EXPECT_EQ(code_of(run(groups.remove(kGroup))), ErrorCode::kNotFound);
    EXPECT_TRUE(must(groups.create(kGroup, {.streams = {{kFirst}}})));
    EXPECT_FALSE(must(groups.create(kGroup, {.streams = {{kFirst}}})));
    old.node.resume();
    EXPECT_EQ(failure_of(old), ErrorCode::kNotFound);
    EXPECT_EQ(shares(), Shares{});
}

TEST_F(GroupScenario, ARecreatedStreamNeedsAReset) {
    create_group(1);
    const Checkpoint old = must(groups.checkpoint(kGroup, "", 1s));
    must(streams.seal(kFirst));
    must(streams.remove(kFirst));
    EXPECT_TRUE(must(groups.describe(kGroup)).streams[0].deleted);
    add_stream(kFirst, {});
    must(write(kFirst, 10));
    EXPECT_TRUE(must(groups.describe(kGroup)).streams[0].deleted);
    EXPECT_EQ(failure_of(start_reader()), ErrorCode::kNotFound);
    EXPECT_EQ(code_of(run(groups.reset_to_checkpoint(kGroup, old))), ErrorCode::kFailedPrecondition);
    must(groups.reset(kGroup, {.streams = {{kFirst}}}));
    start_reader();
    EXPECT_TRUE(reads_everything());
}

TEST_F(GroupScenario, AFinishedGroupFailsWhenItsStreamIsReplaced) {
    create_group(2);
    must(streams.seal(kFirst));
    GroupApp& first = start_reader();
    EXPECT_TRUE(world.run_until([&] { return first.at_end; }, 1min));
    leave(first);
    must(streams.remove(kFirst));
    add_stream(kFirst, {});
    must(write(kFirst, 10));
    for (const bool sealed_again : {false, true}) {
        if (sealed_again) must(streams.seal(kFirst));
        const GroupApp& app = start_reader();
        EXPECT_EQ(failure_of(app), ErrorCode::kNotFound);
        EXPECT_FALSE(app.at_end);
        // The simulated process ends without leaving.
        (void)run(groups.reader_offline(kGroup, app.member->name()));
        EXPECT_TRUE(must(groups.describe(kGroup)).streams[0].deleted);
        EXPECT_EQ(code_of(run(groups.checkpoint(kGroup, "", 1s))), ErrorCode::kNotFound);
    }
    must(groups.reset(kGroup, {.streams = {{kFirst}}}));
    start_reader();
    EXPECT_TRUE(reads_everything());
}

TEST_F(GroupScenario, AFinishedSubscriberReleasesNothingOfANewStream) {
    create_group(1, {.streams = {}, .subscription = GroupConfig::Subscription::kReleaseAtCheckpoint});
    must(streams.seal(kFirst));
    GroupApp& app = start_reader();
    EXPECT_TRUE(world.run_until([&] { return app.at_end; }, 1min));
    leave(app);
    must(streams.remove(kFirst));
    add_stream(kFirst, {.retention = {RetentionPolicy::By::kMilliseconds, 1000, 0}});
    const Position head = must(streams.head(kFirst));
    must(write(kFirst, 10));
    world.run_for(2min);
    must(streams.seal(kFirst));
    EXPECT_EQ(code_of(run(groups.checkpoint(kGroup, "", 1s))), ErrorCode::kNotFound);
    world.run_for(3min);
    EXPECT_EQ(must(streams.head(kFirst)), head);
}

TEST_F(GroupScenario, NoticesTheReplacementOfAStreamThatAJavaReaderFinished) {
    using namespace client::group;
    add_stream(kFirst, {});
    add_stream(kSecond, {});
    must(groups.create(kGroup, {.streams = {{kFirst}, {kSecond}}}));
    const Segment only{must(streams.describe(kSecond)).segments[0].id, kSecond};
    must(streams.seal(kSecond));
    inject({AddReader{"j"}, Acquire{"j", only}, Complete{"j", only}, RemoveReader{"j"}});
    must(streams.remove(kSecond));
    const GroupApp& app = joined_reader();
    must(write(kFirst, 10));
    EXPECT_TRUE(reads_everything());
    world.run_for(1min);
    EXPECT_FALSE(app.gone);
    add_stream(kSecond, {});
    EXPECT_EQ(failure_of(app), ErrorCode::kNotFound);
}

TEST_F(GroupScenario, GoesOnWithoutADeletedStream) {
    add_stream(kFirst, {});
    add_stream(kSecond, {});
    must(groups.create(kGroup, {.streams = {{kFirst}, {kSecond}}}));
    const Checkpoint both = must(groups.checkpoint(kGroup, "", 1s));
    const auto delete_second = [&] {
        must(streams.seal(kSecond));
        must(streams.remove(kSecond));
    };
    const auto streams_read = [&] { return must(groups.configuration(kGroup)).streams.size(); };

    // A recreated stream starts at its head, whether the checkpoint is older or newer than the deletion.
    for (const bool is_older : {true, false}) {
        delete_second();
        const Checkpoint one = must(groups.checkpoint(kGroup, "", 1s));
        EXPECT_EQ(one.positions, std::vector{both.positions[0]});
        add_stream(kSecond, {});
        must(groups.reset_to_checkpoint(kGroup, is_older ? both : one));
        EXPECT_EQ(must(groups.describe(kGroup)).streams.at(1).position, must(streams.head(kSecond)));
    }

    delete_second();
    must(groups.reset_to_time(kGroup, operator_process.core.runtime.clock.wall_now()));
    EXPECT_EQ(streams_read(), 1u);
    must(groups.reset_to_checkpoint(kGroup, both));
    EXPECT_EQ(streams_read(), 1u);
    must(write(kFirst, 10));
    start_reader();
    EXPECT_TRUE(reads_everything());
}

TEST_F(GroupScenario, ContinuesBehindATruncation) {
    create_group(2);
    must(write(kFirst, 10));
    must(scale(kFirst, 0, 2, 1));
    must(write(kFirst, 10));
    must(streams.truncate(kFirst, must(streams.tail(kFirst))));
    start_over(written);
    must(write(kFirst, 10));
    EXPECT_EQ(must(groups.describe(kGroup)).unread_bytes, 10 * (8 + 4));
    const GroupApp& app = start_reader();
    EXPECT_TRUE(reads_everything());
    EXPECT_GT(app.truncations, 0);
    EXPECT_EQ(app.session->events.size(), 10u);
}

TEST_F(GroupScenario, ResetsRunningReadersToATime) {
    create_group(2);
    const GroupApp& app = joined_reader();
    must(write(kFirst, 10));
    world.run_for(30s);
    const auto between = operator_process.core.runtime.clock.wall_now();
    world.run_for(30s);
    must(write(kFirst, 7));
    EXPECT_TRUE(reads_everything());
    for (const auto& [time, events] : {std::pair{between, 7u}, {between - 24h, 17u}}) {
        must(groups.reset_to_time(kGroup, time));
        world.run_for(2s);
        EXPECT_EQ(app.session->events.size(), events);
    }
    EXPECT_EQ(app.rejoins, 2);
}

TEST_F(GroupScenario, ReadersFinishACreationAndAResetWhoseInitiatorDied) {
    add_stream(kFirst, {});
    must(write(kFirst, 10));
    auto& controller = operator_process.core.controller;
    const auto config = must(client::group::create_group(controller, kGroup, {.from = {{kFirst, {}}}, .until = {}}));
    const GroupApp& app = start_reader();
    EXPECT_TRUE(reads_everything());
    start_over();
    inject({client::group::SetResetting{true}});
    EXPECT_TRUE(must(client::group::update_config(controller, kGroup, config)));
    EXPECT_TRUE(reads_everything());
    EXPECT_EQ(app.rejoins, 1);
}

TEST_F(GroupScenario, FollowsAMergeWhoseOtherHalfPrecedesAJavaReset) {
    create_group(2);
    using namespace client::group;
    const auto halves = must(streams.describe(kFirst)).segments;
    must(scale(kFirst, 0, 2, 1));
    const Segment half{halves[0].id, kFirst};
    const Segment merged{must(streams.describe(kFirst)).segments[0].id, kFirst};
    must(write(kFirst, 10));
    must(streams.seal(kFirst));
    auto config = must(fetch_config(operator_process.core.controller, kGroup));
    config.from[kFirst] = {{half.id, -1}};
    for (const bool java_completes : {false, true}) {
        start_over();
        inject({Start{config, {{half, -1}}, {}, {}}});
        if (java_completes) {
            inject({AddReader{"j"}, Acquire{"j", half}, Complete{"j", half, {{merged, {half.id, halves[1].id}}}},
                    RemoveReader{"j"}});
        }
        EXPECT_EQ(must(groups.describe(kGroup)).unread_bytes, 10 * (8 + 4));
        GroupApp& app = start_reader();
        EXPECT_TRUE(world.run_until([&] { return app.at_end; }, 1min));
        EXPECT_TRUE(everything_read());
        leave(app);
    }
}

TEST_F(GroupScenario, AFailedReaderLeavesBeforeItIsClosed) {
    create_group(1);
    must(streams.seal(kFirst));
    must(streams.remove(kFirst));
    GroupApp& app = start_reader();
    app.busy = true;
    world.run_for(1s);
    EXPECT_EQ(code_of(app.member->inbox().poll(app.core.runtime.clock.uptime()).value()), ErrorCode::kNotFound);
    world.run_for(1s);
    EXPECT_EQ(shares(), Shares{});
    EXPECT_EQ(code_of(run(app.member->commit())), ErrorCode::kNotFound);
}

TEST_F(GroupScenario, RetentionWaitsForBothKindsOfSubscriber) {
    using Subscription = GroupConfig::Subscription;
    const GroupName manual{"s", "manual"};
    add_stream(kFirst, {.retention = {RetentionPolicy::By::kMilliseconds, 1000, 0}});
    must(groups.create(kGroup, {.streams = {{kFirst}}, .subscription = Subscription::kReleaseAtCheckpoint}));
    must(groups.create(manual, {.streams = {{kFirst}}, .subscription = Subscription::kManualRelease}));
    const auto head_later = [&] {
        world.run_for(3min);
        return must(streams.head(kFirst));
    };
    const Position start = must(streams.head(kFirst));
    must(write(kFirst, 10));
    const Position middle = must(streams.tail(kFirst));
    must(groups.release(manual, middle));
    EXPECT_EQ(head_later(), start);
    leave(joined_reader());
    EXPECT_EQ(head_later(), middle);

    must(write(kFirst, 10));
    start_reader();
    EXPECT_EQ(head_later(), middle);
    const Position end = must(streams.tail(kFirst));
    must(groups.release(manual, end));
    EXPECT_EQ(code_of(run(groups.release(manual, middle))), ErrorCode::kFailedPrecondition);
    EXPECT_EQ(code_of(run(groups.release(kGroup, end))), ErrorCode::kFailedPrecondition);
    EXPECT_EQ(head_later(), end);
}

TEST_F(GroupScenario, TheTimeWindowFollowsTheStoredPosition) {
    create_group(2);
    GroupApp& app = joined_reader();
    const auto window_after = [&](std::int64_t time) {
        must(write(kFirst, 20));
        must(writers[kFirst]->note_time(time));
        world.run_for(25s);
        return must(app.member->time_window(kFirst));
    };
    EXPECT_EQ(must(app.member->time_window(kFirst)), TimeWindow{});
    EXPECT_EQ(window_after(100), (TimeWindow{100, {}}));
    app.busy = true;
    must(scale(kFirst, 0, 2, 3));
    EXPECT_EQ(window_after(200), (TimeWindow{100, 200}));
    app.busy = false;
    EXPECT_EQ(window_after(300), (TimeWindow{300, {}}));
    EXPECT_EQ(code_of(run(app.member->time_window(kSecond))), ErrorCode::kInvalidArgument);
}

}  // namespace
}  // namespace millrace::testing
