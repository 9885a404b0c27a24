// SPDX-License-Identifier: Apache-2.0
//
// Time-based retention with a wrong wall clock: no event is deleted early, and every event is deleted eventually.
#include "controller/retention/age_clock.h"

#include <gtest/gtest.h>

#include "controller/testing/retention_rounds.h"

namespace millrace::controller {
namespace {

using namespace std::chrono_literals;

constexpr auto kDay = 24h;
constexpr std::chrono::milliseconds kWeek = 7 * kDay;
// How far the clock of a machine without a battery lags at boot.
constexpr std::chrono::milliseconds kSince1970 = 55 * 365 * kDay;

class Aging : public RetentionRounds {
protected:
    const StreamName week_{"s", "week"};
    const StreamName minute_{"s", "minute"};

    // Writes one 100-byte event to each stream, and runs a round that sees them.
    void begin() {
        create(config(week_, 1, pb::RetentionPolicy::TIME, kWeek.count()));
        create(config(minute_, 1, pb::RetentionPolicy::TIME, 60'000));
        write_both();
    }
    void write_both() {
        write(week_, 0, 100);
        write(minute_, 0, 100);
        round();
    }
    void pass(std::chrono::nanoseconds time) {
        cluster_.world().run_for(time);
        round();
    }
    void jump(std::chrono::milliseconds by) {
        cluster_.node().jump_wall_clock(by);
        round();
    }
    void restart() {
        cluster_.restart();
        round();
    }
    void start_machine_after(std::chrono::nanoseconds off) {
        cluster_.restart_machine(off);
        round();
    }
    std::int64_t gone(const StreamName& name) { return segment(name, 0).start; }
    // Checks that new events expire on time, whatever happened before.
    void expect_right_from_now_on() {
        // Cuts lie 1/64 of the retention time apart. Record one for the earlier events, then wait until the next is
        // due.
        for (int i = 0; i < 2; ++i) pass(kWeek / 64);
        const std::int64_t before = segment(minute_, 0).length;
        write_both();
        pass(59s);
        EXPECT_LE(gone(minute_), before);
        pass(2s);
        EXPECT_EQ(gone(minute_), before + 100);
        pass(kWeek - 62s);
        EXPECT_LE(gone(week_), before);
        pass(2s);
        EXPECT_EQ(gone(week_), before + 100);
    }
};

TEST_F(Aging, AJumpOfTheWallClockMakesNothingOlderOrYounger) {
    begin();
    LoggedLines logged{"the wall clock jumped"};
    for (const auto by : {8 * kDay, -8 * kDay, -48 * 1h, 49 * 1h, -1h}) {
        pass(2s);
        EXPECT_TRUE(logged.lines.empty());
        jump(by);
        write_both();
        ASSERT_EQ(logged.lines.size(), 1u);
        EXPECT_NE(logged.lines[0].find("by_seconds=" + std::to_string(by / 1s)), std::string::npos) << logged.lines[0];
        logged.lines.clear();
    }
    EXPECT_EQ(gone(week_), 0);
    EXPECT_EQ(gone(minute_), 0);
    expect_right_from_now_on();
}

TEST_F(Aging, NorDoesOneThatAServerStartedInOrAfter) {
    begin();
    for (const auto by : {8 * kDay, -9 * kDay, 2 * kDay}) {
        cluster_.node().jump_wall_clock(by);
        restart();
        write_both();
        pass(2s);
        restart();
    }
    EXPECT_EQ(gone(week_), 0);
    EXPECT_EQ(gone(minute_), 0);
    expect_right_from_now_on();
}

TEST_F(Aging, AMachineMayGetItsTimeFromTheNetworkLater) {
    cluster_.node().jump_wall_clock(-kSince1970);
    begin();
    pass(2s);
    jump(kSince1970);
    EXPECT_EQ(gone(week_), 0);
    EXPECT_EQ(gone(minute_), 0);
    // Repeat with existing events. The wall clock eventually reveals the downtime.
    for (const auto off : {6 * kDay, 2 * kDay}) {
        cluster_.node().jump_wall_clock(-kSince1970);
        start_machine_after(off);
        pass(30min);
        jump(kSince1970);
        pass(59min);
        EXPECT_EQ(gone(week_), 0);
        pass(2min);
    }
    EXPECT_EQ(gone(week_), 100);
    expect_right_from_now_on();
}

TEST_F(Aging, AMachineThatNeverGotTheTimeSaysNothingOfHowLongItWasOff) {
    cluster_.node().jump_wall_clock(-kSince1970);
    begin();
    cluster_.node().jump_wall_clock(kSince1970);
    const LoggedLines logged{"does not show how long the server was down"};
    start_machine_after(2s);
    pass(61min);
    EXPECT_EQ(logged.lines.size(), 1u);
    EXPECT_EQ(gone(week_), 0) << "it was written an hour ago, not in 1970";
    expect_right_from_now_on();
}

TEST_F(Aging, EventsAgeWhileTheMachineIsOff) {
    begin();
    start_machine_after(kWeek);
    // The wall clock is briefly ahead, before it is trusted.
    cluster_.node().jump_wall_clock(kWeek);
    write_both();
    jump(-kWeek);
    EXPECT_EQ(gone(week_), 0);
    pass(61min);
    EXPECT_EQ(gone(week_), 100);
    expect_right_from_now_on();
}

TEST_F(Aging, WhatIsWrittenWhileItIsUnknownHowLongTheMachineWasOffIsNoOlderForIt) {
    const StreamName hours{"s", "hours"};
    create(config(hours, 1, pb::RetentionPolicy::TIME, 2 * 3'600'000));
    for (const auto off : {kWeek, 1'000ms}) {
        write(hours, 0, 100);
        pass(15min);
        start_machine_after(off);
    }
    write(hours, 0, 100);
    pass(15min);
    ASSERT_EQ(cuts(hours), 3);
    pass(44min);
    EXPECT_EQ(gone(hours), 0);
    pass(2min);
    EXPECT_EQ(gone(hours), 100) << "now it is known, and the others were written since";
    pass(58min);
    EXPECT_EQ(gone(hours), 100);
    pass(2min);
    EXPECT_EQ(gone(hours), 200);
    pass(15min);
    EXPECT_EQ(gone(hours), 300);
}

TEST_F(Aging, AClockThatWasSetBackBeforeTheMachineWasOffMakesNothingOld) {
    begin();
    jump(-kWeek);
    pass(2h);
    cluster_.node().jump_wall_clock(kWeek);
    start_machine_after(1h);
    pass(61min);
    EXPECT_EQ(gone(week_), 0);
    expect_right_from_now_on();
}

TEST_F(Aging, EventsAgeWhileTheMachineIsSuspended) {
    begin();
    const LoggedLines logged{"the wall clock jumped"};
    cluster_.node().suspend(kWeek);
    round();
    EXPECT_EQ(gone(week_), 100);
    EXPECT_TRUE(logged.lines.empty()) << "it is right";
    expect_right_from_now_on();
}

TEST_F(Aging, AMachineThatIsNeverOnForLongStillGetsRidOfItsEvents) {
    begin();
    for (int i = 0; i < 400; ++i) {
        ASSERT_EQ(gone(week_), 0) << i;
        pass(10min);
        pass(15min);
        start_machine_after(1s);
    }
    for (int i = 0; i < 10; ++i) {
        pass(25min);
        start_machine_after(1s);
    }
    EXPECT_EQ(gone(week_), 100);
}

// Retention sets from before the age clock existed. They hold wall times, which may be wrong.
class AgingOfOldPlaces : public Aging {
protected:
    // Restamps the cuts as if the wall clock had been correct for the first one, and ahead for the others.
    void make_old(std::chrono::milliseconds ahead) {
        records::RetentionSetRecord set = *cluster_.retention_set(week_);
        const std::int64_t wall = cluster_.node().runtime().clock.wall_now().time_since_epoch().count();
        for (int i = 0; i < set.cuts_size(); ++i) {
            set.mutable_cuts(i)->set_time_ms(wall - (i == 0 ? 2'000 : -ahead.count()));
            set.mutable_cuts(i)->clear_run();
        }
        ASSERT_TRUE(cluster_.world()
                        .run([&]() -> Task<Result<metadata::ChangeId>> {
                            std::vector<metadata::Operation> forget;
                            forget.emplace_back(
                                metadata::Set{store::retention_path(week_).node, set.SerializeAsString()});
                            forget.emplace_back(metadata::Set{std::string{store::kRetention}, ""});
                            return cluster_.metadata.multi(std::move(forget));
                        })
                        .ok());
        cluster_.restart();
    }
};

TEST_F(AgingOfOldPlaces, GoOnByTheWallClock) {
    begin();
    make_old({});
    start_machine_after(kWeek - 1h);
    pass(59min);
    EXPECT_EQ(gone(week_), 0);
    pass(2min);
    EXPECT_EQ(gone(week_), 100);
    expect_right_from_now_on();
}

TEST_F(AgingOfOldPlaces, OnesInTheFutureCountAsTakenNow) {
    begin();
    pass(3h);
    write_both();
    ASSERT_EQ(cuts(week_), 2);
    make_old(365 * kDay);
    round();
    EXPECT_EQ(gone(week_), 0);
    pass(kWeek - 3s);
    EXPECT_EQ(gone(week_), 0);
    pass(2s);
    EXPECT_EQ(gone(week_), 100) << "that place had the right time";
    pass(2s);
    EXPECT_EQ(gone(week_), 200);
    expect_right_from_now_on();
}

TEST_F(AgingOfOldPlaces, AClockThatIsAheadWhenTheyAreFirstMetMakesNothingOld) {
    begin();
    make_old({});
    cluster_.node().jump_wall_clock(kWeek);
    write_both();
    jump(-kWeek);
    EXPECT_EQ(gone(week_), 0);
    pass(61min);
    EXPECT_EQ(gone(week_), 0);
    expect_right_from_now_on();
}

}  // namespace
}  // namespace millrace::controller
