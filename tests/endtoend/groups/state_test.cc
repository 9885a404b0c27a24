// SPDX-License-Identifier: Apache-2.0
//
// Goal: workers keep their promises in chosen situations: rare races, backlogs, large groups, errors and the operator's
// commands. Method: the simulated cluster and the oracle of workers_world.h.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "client/group/skips.h"
#include "client/keyed/slot_format.h"
#include "client/keyed/state_rows.h"
#include "client/streams/topic_calls.h"
#include "client/table/calls.h"
#include "common/model/routing_hash.h"
#include "common/model/segment_words.h"
#include "tests/endtoend/groups/bookmark_world.h"
#include "tests/endtoend/groups/workers_world.h"
#include "tests/sim/scoped_mutant.h"

namespace millrace::testing {
namespace {

using namespace std::literals;
using ::testing::HasSubstr;
using States = WorkerReset::States;

const std::vector<std::string> kKeys = WorkersWorld::plain_keys(14);

void produce_and_wait(WorkersWorld& test, std::chrono::seconds time = 2s, Producer producer = Producer::kByKey) {
    test.must(test.produce(kKeys, producer));
    test.world.run_for(time);
}

std::vector<WorkerApp*> start_workers(WorkersWorld& test, int count, std::chrono::nanoseconds work = {}) {
    std::vector<WorkerApp*> started;
    for (int i = 0; i < count; ++i) (started.emplace_back(&test.start_worker()))->work = work;
    return started;
}

std::size_t handled_by_all(const WorkersWorld& test) {
    std::size_t sum = 0;
    for (const WorkerApp& app : test.workers) sum += app.handled;
    return sum;
}

int range_count(WorkersWorld& test) { return test.ranges().record().ranges_size(); }

WorkerApp& worker_of(WorkersWorld& test, int range) {
    const std::string name = test.ranges().record().ranges(range).worker_name();
    return *std::ranges::find(test.workers, name, [](const WorkerApp& app) { return app.node.name(); });
}

// The scenario must hold at each moment of a commit, and fail at some moment with the mistake.
void sweep(const char* mistake, const std::function<std::string(int percent)>& violation) {
    for (int percent = 0; percent <= 100; percent += 10) EXPECT_EQ(violation(percent), "") << percent;
    const sim::ScopedMutant mutant{mistake};
    int percent = 100;
    while (percent >= 0 && violation(percent).empty()) percent -= 3;
    EXPECT_GE(percent, 0);
}

void freeze_in_a_commit(WorkersWorld& test, WorkerApp& worker, int percent) {
    for (int round = 0; round < 2; ++round) produce_and_wait(test);
    produce_and_wait(test, 0s);
    ASSERT_TRUE(test.run_into(worker, WorkerApp::Step::kCommitting, percent));
    worker.node.pause();
}

// ---- Races ----

// Later events mend a stale row unless the frozen worker wakes after them.
TEST(Workers, AFrozenWorkerCannotApplyItsCommitLate) {
    sweep("state.apply_without_version", [](int percent) {
        WorkersWorld test;
        WorkerApp& frozen = test.start_worker();
        freeze_in_a_commit(test, frozen, percent);
        WorkerApp& other = test.start_worker();
        produce_and_wait(test, 6s);
        test.leave(other);
        frozen.node.resume();
        return test.finish_and_check();
    });
}

TEST(Workers, AnHeirLeavesTheSlotsOfRunningRangesAlone) {
    sweep("workers.remove_running_slots", [](int percent) {
        WorkersWorld test;
        start_workers(test, 3);
        test.world.run_for(3s);
        WorkerApp& slow = worker_of(test, 0);
        freeze_in_a_commit(test, slow, percent);
        test.leave(worker_of(test, 1));
        test.world.run_for(500ms);
        slow.node.resume();
        return test.finish_and_check();
    });
}

TEST(Workers, AnHeirDropsTheSlotsOfAnUndecidedCommit) {
    sweep("state.recover_uncommitted", [](int percent) {
        WorkersWorld test;
        WorkerApp& dead = test.start_worker();
        freeze_in_a_commit(test, dead, percent);
        test.kill(dead);
        return test.finish_and_check();
    });
}

// The scenario must hold, and fail with the mistake.
void expect_caught(const char* mistake, const std::function<std::string()>& violation) {
    EXPECT_EQ(violation(), "");
    const sim::ScopedMutant mutant{mistake};
    EXPECT_NE(violation(), "");
}

TEST(Workers, ADealTakesTheRangeOfOneThatKeepsCommitting) {
    expect_caught("workers.deal_before_fence", [] {
        WorkersWorld test{{.on_nodes = true}};
        test.must(test.produce(kKeys, Producer::kByKey, 100));
        StateOptions eager = test.options();
        eager.commit_interval = 10ms;
        WorkerApp& worker = test.start_worker(eager);
        worker.work = 5ms;
        for (int round = 0; round < 60; ++round) {
            test.world.run_for(100ms + round * 1ms);
            (void)test.run(test.groups.reader_offline(kGroup, worker.node.name()));
        }
        worker.work = {};
        return test.finish_and_check();
    });
}

TEST(Workers, AMisplacedEventIsNotOvertakenInAMergedSegment) {
    expect_caught("workers.begin_unasked", [] {
        WorkersWorld test;
        start_workers(test, 2);
        test.world.run_for(3s);
        const std::string key = *std::ranges::find_if(kKeys, [](const std::string& one) {
            return routing_position(one) >= 0.5 && routing_position(one + "?") < 0.5;
        });
        WorkerApp& finder = worker_of(test, 0);
        finder.is_stuck = true;
        test.must(test.produce({key}, Producer::kByOtherKey));
        test.must(test.streams.update_configuration(kFirst, {.min_segments = 1}));
        test.must(test.scale(kFirst, 0, 2, 1));
        test.must(test.produce({key}, Producer::kByOtherKey));
        test.world.run_for(3s);
        test.unstick(finder);
        return test.finish_and_check();
    });
}

// ---- The plan ----

TEST(Workers, SixteenShareTheBacklogOfOneSegment) {
    WorkersWorld test{{.segments = 1, .has_output = false}};
    test.must(test.produce(WorkersWorld::plain_keys(2'000), Producer::kByKey, 40));
    const std::vector<WorkerApp*> first = start_workers(test, 1, 1ms);
    const auto rate = [&test] {
        const std::size_t before = handled_by_all(test);
        test.world.run_for(2s);
        return static_cast<double>(handled_by_all(test) - before);
    };
    test.world.run_for(1s);
    const double alone = rate();
    const std::vector<WorkerApp*> others = start_workers(test, 15, 1ms);
    EXPECT_TRUE(test.world.run_until([&] { return std::ranges::all_of(others, &WorkerApp::handled); }, 3s));
    test.world.run_for(500ms);
    const double together = rate();
    std::printf("16 workers are %.1f times as fast as one\n", together / alone);
    EXPECT_GT(together, 13 * alone) << test.describe_ranges();

    test.world.run_for(15s);
    EXPECT_EQ(range_count(test), 1);
    EXPECT_EQ(handled_by_all(test), 80'000U);
    EXPECT_EQ(test.finish_and_check(), "");
}

TEST(Workers, OneKeyCausesNoCut) {
    WorkersWorld test{{.segments = 1}};
    test.must(test.produce({"hot"}, Producer::kByKey, 500));
    start_workers(test, 2, 10ms);
    test.world.run_for(4s);
    EXPECT_EQ(range_count(test), 1);
    EXPECT_EQ(test.finish_and_check(), "");
}

TEST(Workers, AHundredMeetOnAThousandSegments) {
    WorkersWorld test{{.segments = 1'000}};
    const std::vector<std::string> keys = WorkersWorld::plain_keys(1'500);
    start_workers(test, 100, 1ms);
    test.must(test.produce(keys));
    test.world.run_for(5s);
    EXPECT_EQ(range_count(test), 100);
    test.must(test.produce(keys));
    const MonotonicTime began = test.world.now();
    test.must(test.groups.checkpoint(kGroup, "all", 3s));
    std::printf("the meeting took %s\n", client::spell_duration(test.world.now() - began).c_str());
    EXPECT_EQ(test.finish_and_check(), "");
    EXPECT_EQ(handled_by_all(test), 2 * keys.size());
}

TEST(Workers, PruneAgainWhenTheProducerIsMended) {
    WorkersWorld test{{.segments = 4}};
    const auto is_pruned = [&test] { return test.ranges().record().inputs(0).is_pruned(); };
    start_workers(test, 2);
    produce_and_wait(test);
    EXPECT_TRUE(is_pruned());
    produce_and_wait(test, 2s, Producer::kByOtherKey);
    EXPECT_FALSE(is_pruned());
    for (int round = 0; round < 22; ++round) produce_and_wait(test);
    EXPECT_TRUE(is_pruned());
    EXPECT_EQ(range_count(test), 2);
    EXPECT_EQ(test.finish_and_check(), "");
}

TEST(Workers, FollowATopicThatGrowsTwiceBesideAStaleProducer) {
    for (const bool is_live : {false, true}) {
        WorkersWorld test{{.on_nodes = true, .is_topic = true}};
        if (is_live) start_workers(test, 2);
        for (const int partitions : {3, 5}) {
            produce_and_wait(test, 1s);
            test.must(client::set_partitions(test.operator_process.core, kFirst, partitions, false, false));
            produce_and_wait(test, 1s, Producer::kByOtherKey);
        }
        test.must(test.produce({""}, Producer::kAtRandom, 10));
        start_workers(test, 2);
        EXPECT_EQ(test.finish_and_check(), "") << is_live;
    }
}

TEST(Workers, AStuckOneHoldsARebalanceOnlyForAWhile) {
    const auto others_go_on = [] {
        WorkersWorld test{{.segments = 3}};
        const std::vector<WorkerApp*> three = start_workers(test, 3);
        produce_and_wait(test, 3s);
        test.leave(*three[0]);
        test.world.run_for(1s);
        three[1]->is_stuck = true;
        test.world.run_for(13s);
        const std::size_t before = three[2]->handled;
        produce_and_wait(test, 9s);
        return three[2]->handled > before;
    };
    EXPECT_TRUE(others_go_on());
    const sim::ScopedMutant mutant{"workers.meeting_without_end"};
    EXPECT_FALSE(others_go_on());
}

// Leaves two ranges in one segment, of which one is far behind. Returns its worker.
WorkerApp& leave_one_behind(WorkersWorld& test) {
    test.must(test.produce(kKeys, Producer::kByKey, 40));
    const std::vector<WorkerApp*> two = start_workers(test, 2, 20ms);
    EXPECT_TRUE(test.world.run_until([&] { return two[0]->handled > 0 && two[1]->handled > 0; }, 6s));
    two[0]->is_stuck = true;
    two[1]->work = {};
    test.world.run_for(4s);
    return *two[0];
}

TEST(Workers, RetentionKeepsWhatOneRangeHasNotHandled) {
    expect_caught("workers.release_highest", [] {
        WorkersWorld test{{.segments = 1}};
        test.must(test.streams.update_configuration(kFirst, {.retention = {RetentionPolicy::By::kBytes, 1, 1 << 30}}));
        test.config.checkpoint_interval = 1s;
        test.config.subscription = GroupConfig::Subscription::kReleaseAtCheckpoint;
        test.must(test.groups.reset(kGroup, test.config));
        leave_one_behind(test);
        for (WorkerApp& app : test.workers) test.kill(app);
        for (int minutes = 0; test.must(test.streams.head(kFirst)).offsets.begin()->second == 0; ++minutes) {
            if (minutes == 120) return "nothing was released"s;
            test.world.run_for(1min);
        }
        return test.finish_and_check();
    });
}

// ---- Steps and errors ----

TEST(Workers, ASlowHandlerCommitsAndStopsOnTime) {
    WorkersWorld test;
    test.must(test.produce(kKeys, Producer::kByKey, 35));
    WorkerApp& slow = *start_workers(test, 1, 25ms).front();
    test.world.run_for(4s);
    EXPECT_GT(test.outputs(), 50U);
    test.ask_to_leave(slow);
    EXPECT_TRUE(test.world.run_until([&] { return slow.gone; }, 1s));
    EXPECT_EQ(test.outputs(), slow.handled);
    EXPECT_LT(slow.handled, 250U);
    EXPECT_EQ(test.finish_and_check(), "");
}

TEST(Workers, LargeStatesKeepToTheMemory) {
    WorkersWorld test;
    StateOptions options = test.options();
    options.memory_bytes = 1'000'000;
    int handled = 0;
    options.handle = [&](const Event&, KeyContext& key) {
        EXPECT_EQ(key.state.has_value(), ++handled > 60);
        return key.set_state(std::string(50'000, 'x'));
    };
    for (int round = 1; round <= 2; ++round) {
        test.must(test.produce(WorkersWorld::plain_keys(60)));
        WorkerApp& worker = test.start_worker(options);
        EXPECT_TRUE(test.world.run_until([&] { return handled == 60 * round; }, 1min));
        test.leave(worker);
    }
    EXPECT_LT(test.most_memory, 1'400'000U);
}

TEST(Workers, AFailedHandlerOrAHugeStateCommitsNothing) {
    WorkersWorld test;
    test.must(test.produce(kKeys));
    StateOptions options = test.options();
    options.handle = [](const Event&, KeyContext& key) -> Result<void> {
        key.state = "7";
        MR_TRY_VOID(key.write(0, key.name, "too early"));
        if (key.name == "k5") return Error{ErrorCode::kIo, "bad event"};
        return ok();
    };
    options.commit_interval = 1h;
    EXPECT_THAT(test.error_of(test.start_worker(options)), ::testing::StartsWith("bad event. The event is"));
    options.handle = [](const Event&, KeyContext& key) {
        key.state.emplace(kMaxStateBytes + 1, 'x');
        return ok();
    };
    EXPECT_THAT(test.error_of(test.start_worker(options)), HasSubstr("the most is 1,000,000"));
    options.key = {};
    EXPECT_THAT(test.error_of(test.start_worker(options)), HasSubstr("set StateOptions::key"));
    EXPECT_EQ(test.finish_and_check(), "");
}

TEST(Workers, AnErrorNamesTheEventToSkip) {
    WorkersWorld test;
    test.must(test.produce(WorkersWorld::unusual_keys()));
    StateOptions options = test.options();
    Event bad;
    options.handle = [&, count = options.handle](const Event& event, KeyContext& key) -> Result<void> {
        if (key.name != "\xff\xfe") return count(event, key);
        bad = event;
        return Error{ErrorCode::kIo, "bad event"};
    };
    const std::string error = test.error_of(test.start_worker(options));
    EXPECT_THAT(error, HasSubstr(R"(the key '\xff\xfe')"));
    const std::string place = spell_segment(bad.segment) + "@" + std::to_string(bad.offset);
    EXPECT_THAT(error, HasSubstr("`millrace group skip s/g " + place + "`"));
    for (const bool is_new : {true, false})
        EXPECT_EQ(test.must(client::group::skip_event(test.operator_process.core, kGroup, kFirst, bad)), is_new);
    test.forget_last("\xff\xfe");
    EXPECT_EQ(test.finish_and_check(), "");
}

TEST(Workers, TheHandlerCanSetAsideWhatIsTooLarge) {
    WorkersWorld test{{.on_nodes = true, .is_topic = true}};
    const StreamName topic{"s", "large"};
    test.must(client::create_topic(test.operator_process.core, topic.scope, topic.stream, {.partitions = 1}));
    test.must(test.produce({"a", "b"}));
    StateOptions options = test.options();
    options.outputs.push_back(topic);
    options.handle = [count = options.handle](const Event& event, KeyContext& key) {
        EXPECT_EQ(key.write(1, key.name, std::string(8 * 1024 * 1024, 'x')).error().code(), ErrorCode::kTooLarge);
        EXPECT_EQ(key.set_state(std::string(kMaxStateBytes + 1, 'x')).error().code(), ErrorCode::kTooLarge);
        return count(event, key);
    };
    test.start_worker(options);
    EXPECT_EQ(test.finish_and_check(), "");
}

TEST(Workers, AGroupHasOnlyWorkersOrOnlyReaders) {
    WorkersWorld test;
    GroupApp& plain = test.start_reader();
    test.world.run_for(1s);
    EXPECT_THAT(test.error_of(test.start_worker()), HasSubstr("has readers without state"));
    test.GroupWorld::leave(plain);
    test.start_worker();
    test.world.run_for(1s);
    const auto other = test.run(client::group::Member::join(test.operator_process.core, kGroup, {}, true));
    ASSERT_FALSE(other.ok());
    EXPECT_THAT(other.error().detail(), HasSubstr("marked for workers with state"));
    StateOptions mistyped = test.options();
    mistyped.table.table = "stats";
    EXPECT_THAT(test.error_of(test.start_worker(mistyped)),
                HasSubstr("table s/states, and this one has table s/stats"));
}

TEST(Workers, StopAtTheEndOfTheirGroup) {
    WorkersWorld test;
    test.must(test.produce(kKeys));
    test.must(test.scale(kFirst, 0, 2, 3));
    test.must(test.produce(kKeys));
    test.must(test.groups.reset(kGroup, {{{kFirst, {}, test.must(test.streams.tail(kFirst))}}}));
    test.must(test.scale(kFirst, 0, 2, 1));
    test.must(test.produce(kKeys));
    for (const std::string& key : kKeys) test.forget_last(key);
    const std::vector<WorkerApp*> two = start_workers(test, 2);
    EXPECT_TRUE(test.world.run_until([&] { return two[0]->at_end && two[1]->at_end; }, 10s)) << test.describe_ranges();
    EXPECT_EQ(test.check(), "");
}

// ---- The operator ----

TEST(Workers, AResetMustChooseWhatHappensToTheStates) {
    expect_caught("workers.start_before_clear", [] {
        WorkersWorld test{{.has_output = false}};
        start_workers(test, 2);
        produce_and_wait(test, 3s);
        EXPECT_EQ(test.run(test.groups.reset(kGroup, test.config)).error().code(), ErrorCode::kFailedPrecondition);
        EXPECT_FALSE(test.run(client::table::delete_table(test.operator_process.core.controller, kStates)).ok());
        test.must(test.groups.reset_workers(kGroup, test.config, {States::kClear}));
        produce_and_wait(test, 3s);
        EXPECT_TRUE(std::ranges::all_of(test.workers, &WorkerApp::is_running));
        return test.finish_and_check();
    });
}

TEST(Workers, AResetKeepsTheStatesOfAnInterruptedCommit) {
    for (int percent = 0; percent <= 100; percent += 20) {
        WorkersWorld test;
        WorkerApp& first = test.start_worker();
        freeze_in_a_commit(test, first, percent);
        test.kill(first);
        const GroupConfig later{{{kFirst, test.must(test.streams.tail(kFirst))}}};
        test.must(test.groups.reset_workers(kGroup, later, {States::kKeep}));
        for (const std::string& key : test.outputs() < 3 * kKeys.size() ? kKeys : std::vector<std::string>{})
            test.forget_last(key);
        EXPECT_EQ(test.finish_and_check(), "") << percent;
    }
}

TEST(Workers, AResetToTheCurrentPositionCanAddAnInput) {
    WorkersWorld test{{.segments = 1}};
    WorkerApp& behind = leave_one_behind(test);
    test.add_stream(kSecond, {});
    test.must(test.produce(kKeys, Producer::kOfSecondStream));
    test.config.streams.push_back({kSecond});
    test.must(test.groups.reset_workers(kGroup, test.config, {States::kKeep, true}));
    test.unstick(behind);
    EXPECT_EQ(test.finish_and_check(), "");
}

TEST(Workers, AKeyIsErasedWithAndWithoutThem) {
    WorkersWorld test;
    const std::vector<WorkerApp*> two = start_workers(test, 2);
    produce_and_wait(test, 3s);
    for (const std::string key : {"k1", "k2"}) {
        EXPECT_TRUE(test.must(test.groups.erase_key(kGroup, key)));
        EXPECT_FALSE(test.must(test.groups.erase_key(kGroup, key)));
        EXPECT_EQ(test.row_of(key), std::nullopt);
        test.erasures[key] = 1;
        produce_and_wait(test, 3s);
        for (WorkerApp* app : two) test.leave(*app);
    }
    EXPECT_EQ(test.row_of("k1"), "8");
    EXPECT_EQ(test.finish_and_check(), "");
}

TEST(Workers, ACheckpointAndUnmarkingNeedOnePosition) {
    WorkersWorld test{{.segments = 1}};
    WorkerApp& behind = leave_one_behind(test);
    const GroupDescription described = test.must(test.groups.describe(kGroup));
    ASSERT_EQ(described.workers->ranges.size(), 2U);
    for (const GroupDescription::Range& range : described.workers->ranges)
        EXPECT_EQ(range.unread_bytes, range.worker == behind.node.name() ? described.unread_bytes : 0);
    EXPECT_THAT(test.run(test.groups.checkpoint(kGroup, "c", 1s)).error().detail(), HasSubstr(behind.node.name()));
    EXPECT_THAT(test.run(test.groups.recover_readers(kGroup, true)).error().detail(), HasSubstr("Stop that worker"));
    for (WorkerApp& app : test.workers) test.leave(app);
    EXPECT_THAT(test.run(test.groups.recover_readers(kGroup, true)).error().detail(), HasSubstr("different events"));

    WorkerApp& last = *start_workers(test, 1, 5ms).front();
    test.must(test.produce(kKeys, Producer::kByKey, 100));
    const Checkpoint taken = test.must(test.groups.checkpoint(kGroup, "c", 10s));
    EXPECT_EQ(test.must(test.groups.last_checkpoint(kGroup)), taken);
    test.world.run_for(1s);
    test.leave(last);
    test.must(test.groups.recover_readers(kGroup, true));
    const GroupDescription plain = test.must(test.groups.describe(kGroup));
    EXPECT_FALSE(plain.marked || plain.workers);
    const auto unread = test.must(payloads_of(test.operator_process.core, kFirst, plain.streams[0].position));
    EXPECT_EQ(test.outputs() + unread.size(), 140 * kKeys.size());
    EXPECT_FALSE(unread.empty());
}

TEST(Workers, DeletingTheGroupEndsThemAndFreesTheTable) {
    WorkersWorld test;
    const std::vector<WorkerApp*> two = start_workers(test, 2);
    produce_and_wait(test, 3s);
    test.must(test.groups.remove(kGroup));
    EXPECT_THAT(test.error_of(*two[0]) + test.error_of(*two[1]), HasSubstr("was deleted"));
    EXPECT_THAT(test.cluster.metadata_paths(), ::testing::Not(::testing::Contains(HasSubstr("/keys"))));
    test.must(test.groups.create(kGroup, test.config));
    EXPECT_THAT(test.error_of(test.start_worker()), HasSubstr("s/states"));
    test.must(client::table::delete_table(test.operator_process.core.controller, kStates));
}

TEST(Workers, DeletingTheGroupCompletesTheCommitOfADeadOne) {
    for (int percent = 0; percent <= 100; percent += 20) {
        WorkersWorld test;
        WorkerApp& dead = test.start_worker();
        freeze_in_a_commit(test, dead, percent);
        test.kill(dead);
        test.must(test.groups.remove(kGroup));
        for (const std::string& key : test.outputs() < 3 * kKeys.size() ? kKeys : std::vector<std::string>{})
            test.forget_last(key);
        EXPECT_EQ(test.check(), "") << percent;
    }
}

TEST(Workers, GetAnotherTableOnlyIfTheStatesAreClearedOrLost) {
    WorkersWorld test;
    test.must(test.streams.create_scope("t"));
    StateOptions elsewhere = test.options();
    elsewhere.table.scope = "t";
    WorkerApp& first = test.start_worker();
    produce_and_wait(test);
    test.leave(first);
    test.must(test.groups.reset_workers(kGroup, test.config, {States::kKeep, true}));
    EXPECT_THAT(test.error_of(test.start_worker(elsewhere)), HasSubstr("--state clear"));
    test.must(test.groups.reset_workers(kGroup, test.config, {States::kClear}));
    const WorkerApp& second = test.start_worker(elsewhere);
    produce_and_wait(test);
    EXPECT_EQ(second.handled, 2 * kKeys.size());

    test.must(client::table::delete_scope_recursive(test.operator_process.core.controller, "t"));
    produce_and_wait(test);
    EXPECT_NE(test.error_of(second), "");
    EXPECT_THAT(test.error_of(test.start_worker(elsewhere)), HasSubstr("has lost the states"));
    test.must(test.streams.create_scope("t"));
    test.must(test.groups.reset_workers(kGroup, test.config, {States::kClear}));
    const WorkerApp& third = test.start_worker(elsewhere);
    test.world.run_for(2s);
    EXPECT_EQ(third.handled, 3 * kKeys.size());
}

// ---- Version 0.7 ----

TEST(Workers, WaitForThoseOfTheOldVersionToStop) {
    WorkersWorld test;
    test.must(test.produce(kKeys));
    WorkerApp& old = test.start_old_worker(kKeys.size(), 5);
    old.node.resume();
    EXPECT_THAT(test.error_of(test.start_worker()), HasSubstr("of Millrace 0.7. Stop all of those first"));
    test.kill(old);
    test.must(test.produce(kKeys));
    EXPECT_EQ(test.finish_and_check(), "");
}

TEST(Workers, OneOfTheOldVersionThatWakesAfterTheConversionChangesNothing) {
    for (const int steps : {0, 1, 8, 15}) {
        WorkersWorld test;
        test.must(test.produce(kKeys));
        WorkerApp& old = test.start_old_worker(kKeys.size(), steps);
        test.start_worker();
        produce_and_wait(test, 6s);
        old.node.resume();
        test.world.run_for(2s);
        test.leave(old);
        EXPECT_EQ(test.finish_and_check(), "") << steps;
    }
}

TEST(Workers, DoNotGoOnWithoutTheStatesOfTheOldVersion) {
    WorkersWorld test;
    test.must(test.produce(kKeys));
    test.kill(test.start_old_worker(kKeys.size(), 15));
    test.must(client::table::delete_table(test.operator_process.core.controller, kStates));
    for (int attempt = 0; attempt < 2; ++attempt)
        EXPECT_THAT(test.error_of(test.start_worker()), HasSubstr("has lost the states"));
    test.must(test.groups.reset_workers(kGroup, test.config, {States::kKeep, true}));
    for (const std::string& key : kKeys) test.erasures[key] = 1;
    test.must(test.produce(kKeys));
    EXPECT_EQ(test.finish_and_check(), "");
}

TEST(Workers, DecodeTheExampleOfTheirFormatAndRefuseEveryFlippedBit) {
    using namespace client::keyed;
    const StagedBatch batch{5, false, {{"k", "17"}}};
    const Bytes bytes = encode_staged(batch);
    EXPECT_EQ(to_hex(bytes.view().first(bytes.size() - 4)), "0200050000000000000001006b020000003137");
    EXPECT_EQ(decode_staged(bytes.view()).value(), batch);
    for (std::size_t bit = 0; bit < 8 * bytes.size(); ++bit) {
        std::string flipped{as_text(bytes)};
        flipped[bit / 8] = static_cast<char>(flipped[bit / 8] ^ (1 << bit % 8));
        EXPECT_FALSE(decode_staged(as_bytes(flipped)).ok());
    }
    EXPECT_EQ(to_hex(as_bytes(hashed_row_name("a\0"sv, 64))),
              to_hex(as_bytes("#millrace="sv)) + "ffe9aaeaa2a2d5048174df0b80599ef0");
    EXPECT_EQ(to_hex(as_bytes(encode_hashed_row("a\0"sv, "17"))), "010200000061003137");
    EXPECT_FALSE(decode_hashed_row("b", encode_hashed_row("a", "17")).ok());
    for (const std::string& key : {""s, "a"s, "\0a"s, std::string(64, 'k')}) EXPECT_EQ(hashed_row_name(key, 64), "");
}

}  // namespace
}  // namespace millrace::testing
