// SPDX-License-Identifier: Apache-2.0
//
// Goal: joins, timers and expiries give the same results however the events reach the workers, and each rule about time
// is needed for that. Method: the simulated cluster and the oracle of workers_world.h.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "client/keyed/state_rows.h"
#include "tests/endtoend/groups/workers_world.h"
#include "tests/sim/scoped_mutant.h"

namespace millrace::testing {
namespace {

using namespace std::literals;
using ::testing::HasSubstr;

const std::vector<std::string> kFewKeys = WorkersWorld::plain_keys(8);

void expect_needed(const char* mistake, const std::function<std::string()>& violation) {
    const sim::ScopedMutant mutant{mistake};
    EXPECT_NE(violation(), "") << mistake;
}

enum class Way : std::uint8_t { kLive, kReplay, kImport, kOutage, kWrongTimes };

// Writes the same events with the same times in each way. Returns a violation, or else the final states.
std::string run_schedule(Way way) {
    WorkersWorld test{{.has_second_input = true, .has_timers = true}};
    const std::int64_t first = test.wall() + 2'000 - (way == Way::kImport ? 86'400'000 : 0);
    std::int64_t time = 0;
    test.stamp = [&time] { return time; };
    WorkerApp* worker = way == Way::kReplay || way == Way::kWrongTimes ? nullptr : &test.start_worker();
    test.world.run_for(1s);
    SeededRandom random{7};
    for (int step = 0; step < 100; ++step) {
        if (step == 40) test.must(test.scale(kFirst, 0, 1, 2));
        if (step == 50 && way == Way::kOutage) test.kill(*worker);
        if (step == 60 && way == Way::kImport) {
            test.world.run_for(1s);
            test.leave(*worker);
            worker = &test.start_worker();
            test.world.run_for(4s);
        }
        if (step % 20 == 5 && way == Way::kWrongTimes) {
            for (const std::int64_t wrong : {first + 1'200'000, first + 31'536'000'000, first / 1000, first / 2}) {
                time = wrong;
                test.must(test.produce({"wrong"}));
            }
        }
        time = first + step * 200;
        test.world.run_for(std::max<std::int64_t>(time - test.wall(), 1) * 1ms);
        const Producer producer = random.one_in(2) ? Producer::kByKey : Producer::kOfSecondStream;
        test.must(test.produce({kFewKeys[random.between(0, 4)], kFewKeys[random.between(4, 8)]}, producer));
    }
    test.forget("wrong");
    test.world.run_for(way == Way::kLive || way == Way::kImport ? 2s : 30s);
    std::string result = test.finish_and_check();
    for (const std::string& key : result.empty() ? kFewKeys : std::vector<std::string>{})
        result += "=" + test.row_of(key).value_or("none").substr(0, 7);
    return result;
}

TEST(Timers, ALiveRunAReplayAnImportAndAnOutageAgree) {
    const std::string live = run_schedule(Way::kLive);
    ASSERT_THAT(live, ::testing::StartsWith("="));
    for (const Way way : {Way::kReplay, Way::kImport, Way::kOutage, Way::kWrongTimes})
        EXPECT_EQ(run_schedule(way), live) << static_cast<int>(way);
    for (const auto& [mistake, way] : {std::pair{"workers.event_before_timer", Way::kReplay},
                                       {"workers.trust_waiting_read", Way::kReplay},
                                       {"workers.believe_every_time", Way::kWrongTimes},
                                       {"workers.ignore_import", Way::kImport},
                                       {"workers.forget_import", Way::kImport},
                                       {"workers.cursor_never_goes_back", Way::kImport}}) {
        const sim::ScopedMutant mutant{mistake};
        EXPECT_NE(run_schedule(way), live) << mistake;
    }
}

TEST(Timers, TheLengthOfASealedSegmentSaysNothingAboutItsSuccessors) {
    const auto violation = [] {
        WorkersWorld test{{.segments = 1, .has_timers = true}};
        // The worker cannot fetch this much at once, so it still reads the segment when it asks for the length.
        test.must(test.produce({std::string(100'000, 'k')}, Producer::kByKey, 60));
        test.must(test.produce(kFewKeys, Producer::kByKey, 2));
        test.must(test.scale(kFirst, 0, 1, 2));
        test.must(test.produce(kFewKeys));
        test.world.run_for(15s);
        WorkerApp& worker = test.start_worker();
        // From the first large reply on, it cannot learn the successors for a second.
        std::size_t largest = 0;
        worker.reply_faults->lose_if = [&largest](ByteView frame) {
            largest = std::max(largest, frame.size());
            return false;
        };
        test.world.run_until([&largest] { return largest > 100'000; }, 5s);
        worker.reply_faults->lose_if = {};
        worker.rpc_faults->lose_request_one_in = 1;
        test.world.run_for(1s);
        worker.rpc_faults->heal();
        return test.finish_and_check();
    };
    EXPECT_EQ(violation(), "");
    expect_needed("workers.trust_sealed_length", violation);
}

// Counts the timers that fire, which are set this long after each event.
StateOptions with_deadline(const WorkersWorld& test, std::chrono::milliseconds deadline, int& fired) {
    StateOptions options = test.options();
    options.handle = [deadline](const Event&, KeyContext& key) {
        key.timer = key.now + deadline;
        return ok();
    };
    options.on_timer = [&fired](KeyContext& key) {
        ++fired;
        return key.write(0, key.name, "due");
    };
    return options;
}

TEST(Timers, FireWithinTwoCommitIntervalsAndNotByAFastClock) {
    const auto violation = [] {
        for (const std::chrono::milliseconds deadline : {1ms, 700ms, 2600ms}) {
            WorkersWorld test{{.has_timers = true}};
            int fired = 0;
            WorkerApp& worker = test.start_worker(with_deadline(test, deadline, fired));
            test.world.run_for(2s);
            test.must(test.produce(kFewKeys));
            test.world.run_for(deadline / 4);
            worker.node.jump_wall_clock(1h);
            test.world.run_for(deadline / 2);
            if (fired > 0) return "a timer was early"s;
            // The simulated metadata store delays some commits, so their own time does not count.
            const auto is_committing = [&worker] { return worker.step == WorkerApp::Step::kCommitting; };
            for (auto left = deadline / 4 + 2s; fired == 0 || !is_committing(); test.world.run_for(1ms)) {
                if (!is_committing() && (left -= 1ms) < 0ms) return "a timer was late"s;
            }
            test.world.run_for(3s);
            if (test.outputs() != kFewKeys.size()) return "an output is missing"s;
        }
        return ""s;
    };
    EXPECT_EQ(violation(), "");
    expect_needed("workers.trust_own_clock", violation);
}

TEST(Timers, AnOutageOfOneInputHoldsTheOthersAndIsNamed) {
    WorkersWorld test{
        {.on_nodes = true, .segments = 1, .has_second_input = true, .has_table = false, .has_output = false}};
    const auto store_of = [&test](const StreamName& stream) {
        const SegmentId segment = test.must(test.streams.tail(stream)).offsets.rbegin()->first;
        return test.cluster.store_of(segment_name(stream, segment)).host;
    };
    while (store_of(kFirst) == store_of(kSecond)) test.must(test.scale(kSecond, 0, 1, 1));
    WorkerApp& worker = test.start_worker();
    const auto range = [&test] { return test.must(test.groups.describe(kGroup)).workers->ranges.at(0); };
    test.must(test.produce(kFewKeys));
    test.world.run_for(3s);
    EXPECT_EQ(worker.handled, kFewKeys.size());
    EXPECT_GT(range().clock, test.world.clock().wall_now() - 1500ms);

    test.world.network().partition(worker.node.name(), store_of(kSecond));
    for (const Producer producer : {Producer::kOfSecondStream, Producer::kByKey})
        test.must(test.produce(kFewKeys, producer));
    test.world.run_for(9s);
    EXPECT_EQ(worker.handled, kFewKeys.size());
    EXPECT_THAT(range().waits_for, ::testing::ElementsAre(kSecond));
    test.world.heal();
    EXPECT_TRUE(test.world.run_until([&] { return worker.handled == 3 * kFewKeys.size(); }, 1min));
}

TEST(Timers, ThoseThatWaitAtACommitFireInTheHeir) {
    const auto violation = [] {
        WorkersWorld test{{.has_timers = true}};
        int fired = 0;
        WorkerApp& first = test.start_worker(with_deadline(test, 5s, fired));
        for (const std::string& key : WorkersWorld::plain_keys(40)) test.must(test.produce({key}));
        test.world.run_for(2s);
        test.leave(first);
        test.world.run_for(5s);
        WorkerApp& slow = test.start_worker(with_deadline(test, 5s, fired));
        slow.work = 50ms;
        test.world.run_until([&] { return fired > 0; }, 5s);
        test.leave(slow);
        test.start_worker(with_deadline(test, 5s, fired));
        test.world.run_for(3s);
        return fired == 40 && test.stored_rows() == 0 ? "" : std::to_string(fired) + " timers have fired";
    };
    EXPECT_EQ(violation(), "");
    expect_needed("workers.cursor_passes_waiting_timers", violation);
}

TEST(Timers, SeveralWorkersShareTheirBacklogAndMeetAgain) {
    WorkersWorld test{{.on_nodes = true, .is_topic = true, .has_timers = true}};
    for (int i = 0; i < 3; ++i) test.start_worker().work = 20ms;
    const std::vector<std::string> keys = WorkersWorld::plain_keys(60);
    test.must(test.produce(keys, Producer::kByKey, 6));
    test.world.run_for(4s);
    EXPECT_GT(test.ranges().record().ranges_size(), 1);
    for (WorkerApp& app : test.workers) app.work = {};
    // With filters, the ranges' positions lie in each other's gaps.
    for (int round = 0; round < 100; ++round) {
        test.must(test.produce({keys[round % 60], keys[round * 7 % 60]}));
        test.world.run_for(150ms);
        if (round == 10) test.must(test.groups.checkpoint(kGroup, "c", 2s));
    }
    EXPECT_EQ(test.ranges().record().ranges_size(), 1);
    EXPECT_EQ(test.finish_and_check(), "");
}

TEST(Timers, ErasingAKeyRemovesItsTimerAndAnErrorSaysSo) {
    WorkersWorld test{{.has_timers = true}};
    int fired = 0;
    StateOptions options = with_deadline(test, 1500ms, fired);
    options.on_timer = [](KeyContext& key) {
        key.timer = key.now;
        return ok();
    };
    test.must(test.produce({"k"}));
    EXPECT_THAT(test.error_of(test.start_worker(options)),
                ::testing::AllOf(HasSubstr("not later"), HasSubstr("`millrace group erase-key s/g --hex 6b`")));
    EXPECT_EQ(test.stored_rows(), 2U);
    EXPECT_TRUE(test.must(test.groups.erase_key(kGroup, "k")));
    EXPECT_EQ(test.stored_rows(), 0U);
}

TEST(Timers, OneThatRepeatsSinceLongAgoLetsOtherKeysRun) {
    WorkersWorld test{{.has_timers = true}};
    int fired = 0;
    StateOptions options = with_deadline(test, 1min, fired);
    options.on_timer = [&fired](KeyContext& key) {
        ++fired;
        key.timer = key.now + 1min;
        return ok();
    };
    WorkerApp& worker = test.start_worker(options);
    worker.work = 1ms;
    test.stamp = [&test] { return test.wall() / 2; };
    test.must(test.produce({"old"}));
    ASSERT_TRUE(test.world.run_until([&fired] { return fired > 0; }, 10s));
    test.stamp = [&test] { return test.wall(); };
    test.must(test.produce(kFewKeys));
    EXPECT_TRUE(test.world.run_until([&] { return worker.handled == 1 + kFewKeys.size(); }, 2s));
    test.leave(worker);
    const int before = fired;
    test.start_worker(options).work = 1ms;
    EXPECT_TRUE(test.world.run_until([&] { return fired > before; }, 10s));
}

TEST(Timers, AWorkerWithoutThemIsRefusedUntilAReset) {
    WorkersWorld test{{.has_timers = true}};
    StateOptions plain = test.options();
    plain.on_timer = {};
    const WorkerApp& old = test.start_worker(plain);
    test.world.run_for(1s);
    WorkerApp& timed = test.start_worker();
    EXPECT_THAT(test.error_of(old), HasSubstr("`millrace group reset s/g --to current --state keep`"));
    test.must(test.produce(kFewKeys));
    test.world.run_for(2s);
    EXPECT_EQ(timed.handled, kFewKeys.size());
    test.leave(timed);
    test.must(test.groups.reset_workers(kGroup, test.config, {WorkerReset::States::kKeep, true}));
    test.must(test.produce(kFewKeys));
    EXPECT_THAT(test.error_of(test.start_worker(plain)), HasSubstr("StateOptions::on_timer is missing"));
}

TEST(Expiry, SparesAKeyWithATimer) {
    const auto violation = [] {
        WorkersWorld test{{.has_timers = true, .expire_after = 1s}};
        StateOptions options = test.options();
        options.handle = [](const Event&, KeyContext& key) {
            key.timer = key.now + 10s;
            return key.set_state("1");
        };
        options.on_timer = [](KeyContext&) { return ok(); };
        test.start_worker(options);
        test.must(test.produce({"k"}));
        test.world.run_for(10s);
        if (!test.row_of("k")) return "the state has gone";
        test.world.run_for(5s);
        return test.stored_rows() == 0 ? "" : "the state has stayed";
    };
    EXPECT_STREQ(violation(), "");
    expect_needed("workers.expire_despite_timer", violation);
}

TEST(Expiry, SparesAKeyWhoseEventWaitsInABacklog) {
    const auto violation = [] {
        WorkersWorld test{{.segments = 1, .expire_after = 4s}};
        WorkerApp& worker = test.start_worker();
        test.must(test.produce(kFewKeys));
        test.world.run_for(2s);
        worker.work = 50ms;
        test.must(test.produce({"busy"}, Producer::kByKey, 200));
        test.must(test.produce(kFewKeys));
        return test.finish_and_check();
    };
    EXPECT_EQ(violation(), "");
    expect_needed("workers.clock_passes_unread_events", violation);
}

TEST(Expiry, ReachesTheKeysFromBeforeItWasSet) {
    WorkersWorld test;
    WorkerApp& old = test.start_worker();
    test.must(test.produce(WorkersWorld::plain_keys(100)));
    test.must(test.produce(WorkersWorld::unusual_keys()));
    test.world.run_for(2s);
    test.leave(old);
    test.world.run_for(1min);
    const std::size_t states = test.stored_rows();
    StateOptions options = test.options();
    options.expire_after = 15s;
    options.commit_interval = 10ms;
    for (int round = 0; round < 2; ++round) {
        WorkerApp& brief = test.start_worker(options);
        test.run_into(brief, WorkerApp::Step::kCommitting, 50);
        test.leave(brief);
    }
    options.commit_interval = 1s;
    test.start_worker(options);
    test.world.run_for(4s);
    EXPECT_EQ(test.stored_rows(), 3 * states);
    test.world.run_for(15s);
    EXPECT_EQ(test.stored_rows(), 0U);
}

constexpr std::int64_t kSomeTime = 1'700'000'000'000;

// Returns the second at which each event of a segment sorts. The wall clock stands at the second `wall`.
std::vector<int> sorted_at(const std::vector<int>& seconds, std::int64_t wall = 1'000'000) {
    client::keyed::Lookahead ahead;
    for (const std::int64_t second : seconds) {
        ahead.add();
        ahead.set_time(kSomeTime + second * 1000);
    }
    std::vector<int> places;
    for (Event event; !ahead.empty();) {
        const std::int64_t time = ahead.sort_time(kSomeTime + wall * 1000);
        ahead.pop(event, time);
        places.push_back(static_cast<int>((time - kSomeTime) / 1000));
    }
    return places;
}

TEST(Timers, OnlyATimeThatIsTooLateSortsEarlier) {
    std::vector<int> slow_majority;
    for (int second = 0; second < 30; ++second)
        slow_majority.insert(slow_majority.end(), {second - 20, second - 20, second});
    for (const std::vector<int>& kept : {{1, -86'400}, {0, 1, -86'400, -86'400}, {-60, 0, -19}, slow_majority})
        EXPECT_EQ(sorted_at(kept), kept);
    EXPECT_EQ(sorted_at({0, 600, 1, 2}), (std::vector{0, 1, 1, 2}));
    EXPECT_EQ(sorted_at({0, 600, 600, 1}, 20), (std::vector{0, 1, 1, 1}));
    EXPECT_EQ(sorted_at({0, 30, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10}).at(1), 1);
}

TEST(Timers, AFewOldEventsHoldTheClockOnlyBriefly) {
    client::keyed::InputDelay delay{0, 0};
    const auto is_held_at = [&delay](std::int64_t ms) {
        return delay.limit(kSomeTime + ms, INT64_MAX).clock < kSomeTime;
    };
    delay.note(kSomeTime - 86'400'000, kSomeTime);
    EXPECT_TRUE(is_held_at(1'000));
    EXPECT_FALSE(is_held_at(2'000));
    for (int i = 0; i < 9; ++i) delay.note(kSomeTime - 86'400'000, kSomeTime);
    EXPECT_TRUE(is_held_at(9'000));
    EXPECT_FALSE(is_held_at(10'000));
}

TEST(Timers, DecodeTheExampleOfTheirFormat) {
    using namespace client::keyed;
    const KeyTimes times{0x0102, 0, 0x0100};
    const std::string value = encode_timer_row(times);
    EXPECT_EQ(to_hex(as_bytes(value)), "01020100000000000000000000000000000001000000000000");
    EXPECT_EQ(decode_timer_row(value).value(), times);
    for (const std::string& bad : {value + "x", value.substr(1), value.substr(0, 24), ""s})
        EXPECT_FALSE(decode_timer_row(bad).ok());
    const std::string name = due_row_name(times.due, hash_of_key("a\0"sv));
    EXPECT_EQ(to_hex(as_bytes(name)),
              to_hex(as_bytes("#millrace!"sv)) + "000000000100ffe9aaeaa2a2d5048174df0b80599ef0");
    EXPECT_EQ(time_of_due_row(name), times.due);
}

}  // namespace
}  // namespace millrace::testing
